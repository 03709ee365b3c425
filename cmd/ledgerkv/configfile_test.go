package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
)

func TestConfigOutsideTheDataDirectory(t *testing.T) {
	t.Parallel()
	dir, etc := filepath.Join(t.TempDir(), "data"), t.TempDir()
	file := filepath.Join(etc, "node.json")
	server := func(more ...string) result {
		return run(append([]string{"server", "--dir", dir, "--config", file}, more...)...)
	}
	r := server("--check", "--id", "a")
	require.Equal(t, cli.ExitFailed, r.status, "flags do not stand in for a file that was named")
	require.Contains(t, r.err, file)

	require.Contains(t, server("--init", "--id", "a").out, "--dir "+dir+" --config "+file)
	require.NoDirExists(t, dir)
	require.Contains(t, server("--init").err, "exists already")
	require.Contains(t, server("--check").out, `"a"`)
	require.Contains(t, run("server", "--check", "--dir", dir, "--config", etc).err, "is a directory")

	require.Zero(t, run("cert", "ca", "--dir", etc).status)
	require.Zero(t, run("cert", "node", "--dir", etc, "n1", "127.0.0.1").status)
	require.NoError(t, os.WriteFile(file, []byte(`{"tls": {"cert": "n1.crt", "key": "n1.key", "ca": "ca.crt"}}`), 0o600))
	var c config.Config
	r = server("--check")
	require.NoError(t, json.Unmarshal([]byte(r.out), &c), r.err)
	require.Equal(t, filepath.Join(etc, "n1.crt"), c.TLS.Cert)
}

func TestServerFlagsAreSavedAsSettings(t *testing.T) {
	t.Parallel()
	dir, backups := t.TempDir(), t.TempDir()
	recipient, _ := newKey(t)
	secret := writeSecret(t, filepath.Join(t.TempDir(), "secret"), succeed(t, "secret"))
	settings := map[string]string{
		"--archive=" + backups:              fmt.Sprintf(`"to": %q`, backups),
		"--archive-interval=7s":             `"interval": "7s"`,
		"--archive-keep=50s":                `"keep": "50s"`,
		"--archive-recipients=" + recipient: recipient,
		"--archive-snapshot-every=40s":      `"snapshot_every": "40s"`,
		"--bootstrap-wait=9s":               `"bootstrap_wait": "9s"`,
		"--cache-bytes=70MB":                `"cache_bytes": 70000000`,
		"--election=2s":                     `"election": "2s"`,
		"--etcd=127.0.0.1:9":                `"etcd": "127.0.0.1:9"`,
		"--etcd-advertise=host-a:9":         `"etcd_advertise": "host-a:9"`,
		"--etcd-explicit-auth":              `"etcd_explicit_auth": true`,
		"--etcd-max-request-bytes=4096":     `"etcd_max_request_bytes": 4096`,
		"--etcd-max-txn-ops=77":             `"etcd_max_txn_ops": 77`,
		"--etcd-tls12":                      `"etcd_tls12": true`,
		"--heartbeat=200ms":                 `"heartbeat": "200ms"`,
		"--lease=1s":                        `"lease": "1s"`,
		"--memory-budget=300MB":             `"memory_budget": 300000000`,
		"--require-auth":                    `"require_auth": true`,
		"--restarts-in-place":               `"restarts_in_place": true`,
		"--tick=20ms":                       `"tick": "20ms"`,
	}
	args := []string{"server", "--init", "--dir", dir, "--secret-file", secret}
	for given := range settings {
		args = append(args, given)
	}
	succeed(t, args...)
	saved, err := os.ReadFile(config.Path(dir))
	require.NoError(t, err)
	for given, want := range settings {
		require.Contains(t, string(saved), want, given)
	}
}
