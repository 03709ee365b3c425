package main

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
)

func TestAServerWithoutASecretStaysOnLoopback(t *testing.T) {
	t.Parallel()
	base := freeBase(t)
	for port, flags := range map[string][]string{
		"client":  {"--client", fmt.Sprintf(":%d", base+11)},
		"peer":    {"--peer", fmt.Sprintf("host-a:%d", base+12)},
		"etcd":    {"--etcd", fmt.Sprintf("[::]:%d", base+14)},
		"console": {"--admin", fmt.Sprintf("0.0.0.0:%d", base+13), "--admin-access", "data=open"},
	} {
		args := alone(t.TempDir(), base, flags...)
		checked := run(append(args, "--check")...)
		require.Equal(t, cli.ExitFailed, checked.status, port)
		require.Contains(t, checked.err, "the "+port+" port (")
		succeed(t, append(args, "--check", "--insecure")...)

		p := start(t, args...)
		require.Equal(t, cli.ExitFailed, p.end(t))
		require.Contains(t, p.errs.String(), "the "+port+" port (")
		require.Contains(t, p.errs.String(), `make a secret with "ledgerkv secret"`)
	}
}

func TestInsecureIsNeverSaved(t *testing.T) {
	dir := t.TempDir()
	initialize := func(dir string, more ...string) result {
		r := run(append([]string{"server", "--init", "--dir", dir, "--client", ":7411"}, more...)...)
		require.Zero(t, r.status, r.err)
		return r
	}
	require.Contains(t, initialize(t.TempDir()).err, "the node will not start")
	r := initialize(dir, "--insecure")
	require.Contains(t, r.err, "--insecure is not saved")
	require.NotContains(t, r.err, "warning")
	require.Contains(t, r.out, " --insecure\n")
	saved, err := os.ReadFile(config.Path(dir))
	require.NoError(t, err)
	require.NotContains(t, string(saved), `"insecure"`)

	for value, refusal := range map[string]string{
		"": "no secret", "0": "no secret", "false": "no secret", "maybe": "$LEDGERKV_INSECURE: expected true or false",
	} {
		t.Setenv(config.InsecureVariable, value)
		require.Contains(t, run("server", "--check", "--dir", dir).err, refusal)
	}
	t.Setenv(config.InsecureVariable, "1")
	require.JSONEq(t, string(saved), succeed(t, "server", "--check", "--dir", dir))
	require.Contains(t, run("server", "--check", "--dir", dir, "--insecure=false").err, "no secret")
}

func TestAServerThatHasLostItsSecretDoesNotStart(t *testing.T) {
	t.Parallel()
	base, dir := freeBase(t), t.TempDir()
	secret := writeSecret(t, filepath.Join(t.TempDir(), "secret"), succeed(t, "secret"))
	p := start(t, alone(dir, base, "--secret-file", secret)...)
	p.line(t, "n1 pid=")
	p.signal(t, syscall.SIGTERM)
	require.Zero(t, p.end(t))

	require.Contains(t, run(alone(dir, base, "--check")...).err, "has run with TLS")
	p = start(t, alone(dir, base)...)
	require.Equal(t, cli.ExitFailed, p.end(t))
	require.Contains(t, p.errs.String(), "has run with TLS")
	start(t, alone(dir, base, "--insecure")...).line(t, "n1 pid=")
	newSession(t, base, 1).good("put", "k", "v")
}

func TestOpenToClientsServesNoStrangerBeforeTheFirstUser(t *testing.T) {
	t.Parallel()
	base, dir, certs := freeBase(t), t.TempDir(), t.TempDir()
	secret := writeSecret(t, filepath.Join(t.TempDir(), "secret"), succeed(t, "secret"))
	runCert(t, certs, "ca", "--secret-file", secret)
	require.NoError(t, os.WriteFile(config.Path(dir), []byte(`{"tls": {"open_to_clients": true}}`), 0o600))
	stranger, owner := newSession(t, base, 1), newSession(t, base, 1)
	stranger.flags = []string{"--tls-ca", filepath.Join(certs, "ca.crt")}
	owner.flags = []string{"--secret-file", secret}
	serve := func(more ...string) *proc {
		p := start(t, alone(dir, base, append(more, owner.flags...)...)...)
		p.line(t, "n1 pid=")
		return p
	}
	everywhere := fmt.Sprintf("--client=0.0.0.0:%d", base+11)
	for _, flags := range [][]string{nil, {everywhere, "--insecure"}} {
		p := serve(flags...)
		stranger.good("put", "k", "v")
		p.signal(t, syscall.SIGTERM)
		require.Zero(t, p.end(t))
	}

	serve(everywhere)
	owner.good("get", "k")
	const reason = "the cluster has no users"
	stranger.refused(cli.ExitFailed, reason, "get", "k")
	stranger.refused(cli.ExitFailed, reason, "get", "k", "--token", "guessed")
	stranger.refused(cli.ExitFailed, reason, "log", "append", "entry")
	stranger.refused(cli.ExitFailed, reason, "user", "add", "intruder=admin")
	token := writeSecret(t, filepath.Join(t.TempDir(), "token"), owner.good("user", "add", "alice=admin"))
	require.Equal(t, "v", stranger.good("get", "k", "--token-file", token))
}
