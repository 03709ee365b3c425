package main

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// startWith starts a program with more environment variables.
func startWith(t *testing.T, env []string, program string, args ...string) *proc {
	t.Helper()
	return startCommand(t, exec.Command("env", slices.Concat(env, []string{program}, args)...))
}

// adminPage gets a page as a kubelet or Prometheus does: without a certificate, and with a bearer token if it has one.
func adminPage(t *testing.T, scheme, address, path, token string) (int, string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, scheme+"://"+address+path, nil)
	require.NoError(t, err)
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}
	response, err := transport.RoundTrip(request)
	require.NoError(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	return response.StatusCode, string(body)
}

// TestKubernetesExample: the nodes of examples/kubernetes start with the arguments that stand
// there, become ready together, also after all of them were killed and one has lost its volume,
// answer the probes, and refuse a client without the secret.
func TestKubernetesExample(t *testing.T) {
	t.Parallel()
	file, err := os.ReadFile("../../examples/kubernetes/ledgerkv.yaml")
	require.NoError(t, err)
	manifest := string(file)
	require.Contains(t, manifest, "podManagementPolicy: Parallel")
	require.Contains(t, manifest, "publishNotReadyAddresses: true")
	arguments := regexp.MustCompile(`(?m)^            - (server|--.*)$`).FindAllStringSubmatch(manifest, -1)
	probes := regexp.MustCompile(`httpGet: \{path: (/\w+), port: admin, scheme: (\w+)\}`).FindAllStringSubmatch(manifest, -1)
	require.Len(t, probes, 2)

	require.Regexp(t, `name: LEDGERKV_SECRET_FILE .*\n +value: /cluster-secret/secret\n`, manifest)
	require.Contains(t, manifest, "{name: cluster-secret, mountPath: /cluster-secret,")

	base, dir := freeBase(t), t.TempDir()
	secret := writeSecret(t, filepath.Join(dir, "secret"), succeed(t, "secret"))
	config := filepath.Join(dir, "config.json")
	settings := regexp.MustCompile(`(?s)config.json: \|\n(.*?)\n---`).FindStringSubmatch(manifest)
	require.NoError(t, os.WriteFile(config, []byte(settings[1]), 0o600))
	pod := func(i int) *proc {
		port := func(of, offset int) string { return fmt.Sprintf("127.0.0.1:%d", base+10*(of+1)+offset) }
		places := []string{"/data/node", filepath.Join(dir, fmt.Sprint(i)), "$(POD)", fmt.Sprintf("ledgerkv-%d", i)}
		places = append(places, "/etc/ledgerkv/config.json", config)
		for offset := 1; offset <= 3; offset++ {
			for of := range 3 {
				places = append(places, fmt.Sprintf("ledgerkv-%d.ledgerkv.$(NAMESPACE).svc:%d", of, 7410+offset), port(of, offset))
			}
			places = append(places, fmt.Sprintf("0.0.0.0:%d", 7410+offset), port(i, offset))
		}
		var args []string
		for _, a := range arguments {
			args = append(args, strings.NewReplacer(places...).Replace(a[1]))
		}
		require.NotContains(t, strings.Join(args, " "), "$(")
		return startWith(t, []string{"LEDGERKV_SECRET_FILE=" + secret}, os.Args[0], args...)
	}
	for range 2 {
		pods := []*proc{pod(0), pod(1), pod(2)}
		for i, p := range pods {
			p.line(t, fmt.Sprintf("ledgerkv-%d pid=", i))
			for _, probe := range probes {
				eventually(t, probe[1], func() bool {
					code, _ := adminPage(t, probe[2], fmt.Sprintf("127.0.0.1:%d", base+10*(i+1)+3), probe[1], "")
					return code == http.StatusOK
				})
			}
		}
		require.Contains(t, newSession(t, base, 3).run("get", "order").err, "accepts only TLS")
		for _, p := range pods { // a power cut
			p.signal(t, syscall.SIGKILL)
			<-p.done
		}
		require.NoError(t, os.RemoveAll(filepath.Join(dir, "1")))
	}
}
