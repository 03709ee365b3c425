package main

import (
	"crypto/tls"
	"crypto/x509"
	"flag"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
)

// metricsToken is in the environment of all nodes that the tests start.
const metricsToken = "the-token-of-the-tests"

// securePage gets a page of an admin port that has TLS, as Prometheus does.
func securePage(address, path string) string {
	browser := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}}
	request, err := http.NewRequest(http.MethodGet, "https://"+address+path, nil)
	if err != nil {
		return err.Error()
	}
	request.Header.Set("Authorization", "Bearer "+metricsToken)
	r, err := browser.Do(request)
	if err != nil {
		return err.Error()
	}
	defer r.Body.Close()
	b, _ := io.ReadAll(r.Body)
	return string(b)
}

var released = flag.String("released", "", "the program that the upgrade tests start with; empty: this one")

func TestCertificatesAreNotOverwritten(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	r := run("cert", "node", "n1", "host-a", "--dir", dir)
	require.Equal(t, cli.ExitFailed, r.status)
	require.Contains(t, r.err, "create a certificate authority first, with:")
	require.Zero(t, run("cert", "ca", "--dir", dir).status)
	r = run("cert", "ca", "--dir", dir)
	require.Equal(t, cli.ExitFailed, r.status)
	require.Contains(t, r.err, "exists already")
	key := filepath.Join(dir, "ca.key")
	require.NoError(t, os.Rename(key, key+".away"))
	require.Equal(t, cli.ExitFailed, run("cert", "ca", "--dir", dir).status)
	require.NoFileExists(t, key, "a key without its certificate is of no use")
	require.NoError(t, os.Rename(key+".away", key))
	require.Equal(t, cli.ExitMisuse, run("cert", "client", "../x", "--dir", dir).status)
	require.Equal(t, cli.ExitMisuse, run("cert", "client", "ca", "--dir", dir, "--replace").status)
	require.Zero(t, run("cert", "client", "alice", "--dir", dir).status)
	require.Zero(t, run("cert", "client", "alice", "--dir", dir, "--replace").status)
}

// issue runs a cert command that writes name.crt, and returns that certificate.
func issue(t *testing.T, dir, name, line string) *x509.Certificate {
	t.Helper()
	runCert(t, dir, strings.Fields(line)...)
	pair, err := tls.LoadX509KeyPair(filepath.Join(dir, name+".crt"), filepath.Join(dir, name+".key"))
	require.NoError(t, err)
	return pair.Leaf
}

func TestCertificateFlags(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, c := range []struct{ name, line string }{{"ca", "ca"}, {"n1", "node n1 host-a"}, {"bob", "client bob"}} {
		require.Empty(t, issue(t, dir, c.name, c.line).Subject.OrganizationalUnit)
		replaced := issue(t, dir, c.name, c.line+" --replace --days 2")
		require.WithinDuration(t, time.Now().Add(48*time.Hour), replaced.NotAfter, time.Hour, c.line)
		runCert(t, dir, "ca", "--replace")
	}
	require.Equal(t, []string{"ledgerkv-join"}, issue(t, dir, "n2", "node n2 host-b --join").Subject.OrganizationalUnit)
}

func TestAnAuthorityIsDerivedFromTheSecretOnlyOnRequest(t *testing.T) {
	t.Setenv(config.SecretVariable, strings.TrimSpace(succeed(t, "secret")))
	key := func(line string) []byte { return issue(t, t.TempDir(), "ca", line).RawSubjectPublicKeyInfo }
	derived := key("ca --from-secret")
	require.Equal(t, derived, key("ca --from-secret"))
	require.NotEqual(t, derived, key("ca"))
}
