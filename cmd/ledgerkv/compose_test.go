//go:build deploy

package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// composeService has the fields of a service that the test reads.
type composeService struct {
	Image               string
	Entrypoint, Command []string
	Environment         map[string]string
}

// renderCompose returns the services of the Compose file, for a file with the user's variables.
func renderCompose(t *testing.T, variables string) (map[string]composeService, error) {
	env := filepath.Join(t.TempDir(), "env")
	require.NoError(t, os.WriteFile(env, []byte(variables), 0o600))
	rendered, err := tool(t, "docker-compose", "--file", "../../deploy/compose.yaml", "--env-file", env,
		"config", "--format", "json")
	if err != nil {
		return nil, err
	}
	var file struct{ Services map[string]composeService }
	require.NoError(t, json.Unmarshal(rendered, &file))
	return file.Services, nil
}

// TestComposeFile starts the nodes with the arguments and variables that Compose would pass. Their client addresses
// stay names that do not resolve, as they are for a client on the host.
func TestComposeFile(t *testing.T) {
	t.Parallel()
	_, err := renderCompose(t, "")
	require.ErrorContains(t, err, "ledgerkv secret")

	base, dir := freeBase(t), t.TempDir()
	address := func(node, port int) string { return fmt.Sprintf("127.0.0.1:%d", base+10*node+port) }
	token := strings.TrimSpace(succeed(t, "secret"))
	for round := range 2 { // The second has the same volumes and a new secret.
		secret := "LEDGERKV_SECRET=" + strings.TrimSpace(succeed(t, "secret"))
		services, err := renderCompose(t, secret+"\nLEDGERKV_METRICS_TOKEN="+token)
		require.NoError(t, err)
		require.Len(t, services, 3)
		images := map[string]bool{}
		var nodes []*proc
		for node := 1; node <= 3; node++ {
			name := fmt.Sprint("n", node)
			images[services[name].Image] = true
			places := []string{"/data", filepath.Join(dir, name)}
			for i := 1; i <= 3; i++ {
				places = append(places, fmt.Sprintf("n%d:7412", i), address(i, 2), fmt.Sprint("0.0.0.0:", 7410+i), address(node, i))
			}
			args := slices.Concat(services[name].Entrypoint[1:], services[name].Command)
			for i := range args {
				args[i] = strings.NewReplacer(places...).Replace(args[i])
			}
			var env []string
			for variable, value := range services[name].Environment {
				env = append(env, variable+"="+value)
			}
			p := startWith(t, env, os.Args[0], args...)
			p.line(t, name+" pid=")
			nodes = append(nodes, p)
		}
		require.Len(t, images, 3, "concurrent builds of one tag can fail")

		s := newSession(t, base, 3)
		command := func(args ...string) *proc {
			args = append(args, "--endpoints", s.endpoints, "--timeout", patience.String())
			return startWith(t, []string{secret}, os.Args[0], args...)
		}
		if round == 0 {
			require.Zero(t, command("put", "order", "paid").end(t))
		}
		command("get", "order").line(t, "paid")
		require.Contains(t, s.run("get", "order").err, "accepts only TLS")
		code, _ := adminPage(t, "https", address(1, 3), "/metrics", token)
		require.Equal(t, http.StatusOK, code)
		for _, p := range nodes {
			p.signal(t, syscall.SIGKILL)
			<-p.done
		}
	}
}
