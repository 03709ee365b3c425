package main

import (
	"crypto/tls"
	"flag"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
)

// securePage gets a page of an admin port that has TLS.
func securePage(address, path string) string {
	browser := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}}
	r, err := browser.Get("https://" + address + path)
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
