package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
)

// writeSecret replaces a file in one step, as Kubernetes does.
func writeSecret(t *testing.T, file, text string) string {
	require.NoError(t, os.WriteFile(file+".new", []byte(text), 0o600))
	require.NoError(t, os.Rename(file+".new", file))
	return file
}

func TestAServerRotatesItsSecretWhileAClientWrites(t *testing.T) {
	t.Parallel()
	base, dir := freeBase(t), t.TempDir()
	first, second := run("secret").out, run("secret").out
	file := writeSecret(t, filepath.Join(dir, "node.secret"), first)
	with := func(secret string) session {
		s := newSession(t, base, 1)
		s.flags = []string{"--secret-file", writeSecret(t, filepath.Join(t.TempDir(), "secret"), secret)}
		return s
	}
	before, after := with(first), with(second)
	p := start(t, alone(dir, base, "--engine", "btree", "--voters", "1", "--zone", "a", "--secret-file", file)...)
	eventually(t, "a probe without the secret", func() bool {
		return securePage(fmt.Sprintf("127.0.0.1:%d", base+13), "/readyz") == "ok\n"
	})
	before.good("put", "k", "v")
	newSession(t, base, 1).refused(cli.ExitFailed, "--secret-file", "get", "k")
	after.refused(cli.ExitFailed, "a different secret", "get", "k")
	p.logged(t, "a different secret")

	c, err := client.Open(client.Options{Endpoints: []string{before.endpoints}, Secret: first + second})
	require.NoError(t, err)
	defer c.Close()
	rotating, rotated := context.WithCancel(t.Context())
	defer rotated()
	failure := make(chan error, 1)
	go func() {
		var err error
		for err == nil && rotating.Err() == nil {
			_, err = c.Put(t.Context(), []byte("load"), nil)
		}
		failure <- err
	}()
	writeSecret(t, file, first+second)
	eventually(t, "the new secret works", func() bool { return after.run("get", "k").status == 0 })
	before.good("get", "k")
	p.signal(t, syscall.SIGHUP)
	p.logged(t, "the configuration was reloaded")
	writeSecret(t, file, second)
	eventually(t, "the old secret fails", func() bool { return before.run("get", "k").status != 0 })
	rotated()
	require.NoError(t, <-failure)

	certs := filepath.Join(dir, "certs")
	runCert(t, certs, append([]string{"ca"}, after.flags...)...)
	runCert(t, certs, "client", "alice")
	alice := newSession(t, base, 1)
	alice.flags = []string{
		"--tls-ca", certs + "/ca.crt", "--tls-cert", certs + "/alice.crt", "--tls-key", certs + "/alice.key",
	}
	token := after.good("user", "add", "alice=admin")
	after.refused(cli.ExitFailed, "the secret authenticates you as the user cluster-secret", "get", "k")
	after.good("get", "k", "--token", strings.TrimSpace(token))
	alice.good("user", "add", "cluster-secret=admin")
	after.good("get", "k")

	p.signal(t, syscall.SIGTERM)
	require.Zero(t, p.end(t))
	require.NotContains(t, p.errs.String(), first[:16])
	require.NotContains(t, p.errs.String(), second[:16])
}

func TestAServerNeedsAGoodSecretAndNeverShowsIt(t *testing.T) {
	dir, secret := t.TempDir(), strings.TrimSpace(run("secret").out)
	check := func(more ...string) result {
		return run(append([]string{"server", "--check", "--dir", dir, "--voters", "3"}, more...)...)
	}
	require.Contains(t, check().err, "the node has no secret")
	require.Zero(t, check("--allow-join").status)
	require.Contains(t, check("--voters", "10").err, "voters: expected 0 to 9")
	require.Contains(t, check("--secret-file", writeSecret(t, filepath.Join(dir, "empty"), "\n")).err, "is empty")
	for value, reason := range map[string]string{"": "set, but empty", "hunter2": "too weak", secret + "\u200b": "ASCII"} {
		t.Setenv(config.SecretVariable, value)
		r := check("--allow-join")
		require.NotZero(t, r.status)
		require.Contains(t, r.err, reason)
		require.NotContains(t, r.err, secret[:16])
	}

	t.Setenv(config.SecretVariable, secret)
	t.Setenv("LEDGERKV_SERVER_ZONE", "rack-7")
	r := check("--tls-accept-plain", "--admin-access", "metrics=identity")
	require.Zero(t, r.status, r.err)
	require.Contains(t, r.out, `"rack-7"`)
	require.NotContains(t, r.out+r.err, secret[:16])
	require.Contains(t, run("server", "--init", "--dir", dir, "--voters", "3").err, "the secret is not saved")
	saved, err := os.ReadFile(config.Path(dir))
	require.NoError(t, err)
	require.NotContains(t, string(saved), secret[:16])
	require.Contains(t, string(saved), `"id": ""`, "each node generates its own")
}

func TestAServerWithVotersGeneratesItsNameAndKeepsIt(t *testing.T) {
	t.Parallel()
	args := alone(t.TempDir(), freeBase(t), "--engine", "btree", "--voters", "1", "--allow-join")
	args = slices.DeleteFunc(args, func(a string) bool { return a == "--id" || a == "n1" })
	var names [2]string
	for i := range names {
		p := start(t, args...)
		p.line(t, "n")
		names[i], _, _ = strings.Cut(p.out.String(), " ")
		p.signal(t, syscall.SIGTERM)
		require.Zero(t, p.end(t))
	}
	require.Regexp(t, "^n[0-9a-f]{12}$", names[0])
	require.Equal(t, names[0], names[1])
}

func TestASecretInPlaceOfItsFileIsNotShown(t *testing.T) {
	dir, random := t.TempDir(), strings.TrimSpace(run("secret").out)
	runCert(t, dir, "ca")
	cert := filepath.Join(dir, "ca.crt")
	server := "server --check --dir " + dir + " --id n1 "
	serverTLS := server + "--tls-ca " + cert + " --tls-cert " + cert
	check := func(t *testing.T, setting string, r result) {
		t.Helper()
		require.Contains(t, r.err, setting)
		require.Regexp(t, "no such file|name too long", r.err)
		require.NotContains(t, r.out+r.err, random[:8])
		require.NotContains(t, r.out+r.err, random[len(random)-8:])
	}
	for _, secret := range []string{
		random, random + "\r", strings.Repeat(random, 8),
		"-----BEGIN PRIVATE KEY-----\n" + random + "\n-----END PRIVATE KEY-----",
	} {
		for _, line := range []string{
			server + "--secret-file", serverTLS + " --tls-key",
			"server --init --dir " + t.TempDir() + " --secret-file",
			"get k --secret-file", "get k --token-file", "get k --tls-cert " + cert + " --tls-key",
			"cert ca --dir " + t.TempDir() + " --secret-file",
			"backup verify " + dir + " --identity",
			"import-etcd " + os.Getenv(connect.EndpointsVariable) + " --etcd-cert " + cert + " --etcd-key",
		} {
			args := strings.Fields(line)
			check(t, args[len(args)-1], run(append(args, secret)...))
		}
		for _, c := range [][2]string{
			{config.SecretFileVariable, server}, {config.SecretFileVariable, "get k"},
			{"LEDGERKV_SERVER_TLS_KEY", serverTLS}, {connect.KeyVariable, "get k --tls-cert " + cert},
		} {
			t.Run(c[0], func(t *testing.T) {
				t.Setenv(c[0], secret)
				check(t, c[0], run(strings.Fields(c[1])...))
			})
		}
	}
	for setting, format := range map[string]string{
		"secret_file":           `{"secret_file": %q}`,
		"tls.key":               `{"tls": {"ca": "ca.crt", "cert": "ca.crt", "key": %q}}`,
		"archive.identity_file": `{"archive": {"to": "/backups", "restore_if_empty": true, "identity_file": %q}}`,
	} {
		require.NoError(t, os.WriteFile(config.Path(dir), fmt.Appendf(nil, format, random), 0o600))
		check(t, setting, run(alone(dir, freeBase(t))...))
	}
}

func TestASecretThatTheShellHasSplitIsNotShown(t *testing.T) {
	for _, line := range []string{
		"server --check --secret-file Zq81 Zq82",
		"get k --secret-file=Zq81 Zq82\r --timeout 1s",
		"get --secret-file Zq81 -Zq82 k",
		"get k --tls-key -----BEGIN PRIVATE KEY----- Zq81 -----END PRIVATE KEY-----",
		"get k --token Zq81 Zq82",
	} {
		r := run(strings.Split(line, " ")...)
		require.Contains(t, r.err, "not shown", line)
		require.NotContains(t, r.out+r.err, "Zq8", line)
	}
}
