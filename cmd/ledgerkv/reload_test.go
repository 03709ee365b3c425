package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/secure"
)

func runCert(t *testing.T, dir string, args ...string) string {
	t.Helper()
	r := run(append(append([]string{"cert"}, args...), "--dir", dir)...)
	require.Zero(t, r.status, r.err)
	return r.out
}

func TestARunningNodeReloads(t *testing.T) {
	t.Parallel()
	base, dir := freeBase(t), t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	for _, args := range []string{"ca", "node n1 127.0.0.1", "client alice", "client bob", "revoke"} {
		runCert(t, dir, strings.Fields(args)...)
	}
	write := func(settings string) {
		const tls = `{"tls": {"cert": "n1.crt", "key": "n1.key", "ca": "ca.crt", "crl": "ca.crl"}, `
		require.NoError(t, os.WriteFile(at("new"), []byte(tls+settings+"}"), 0o600))
		require.NoError(t, os.Rename(at("new"), at("config.json")))
	}
	as := func(name string) session {
		s := newSession(t, base, 1)
		s.flags = []string{"--tls-ca", at("ca.crt"), "--tls-cert", at(name + ".crt"), "--tls-key", at(name + ".key")}
		return s
	}
	hasBudget := func(size int) bool {
		metrics := securePage(fmt.Sprintf("127.0.0.1:%d", base+13), "/metrics")
		return strings.Contains(metrics, fmt.Sprintf(`memory_budget_bytes{pool="requests"} %g`, float64(size/4)))
	}
	write(`"log_level": "error"`)
	etcd := fmt.Sprintf("127.0.0.1:%d", base+14)
	p := start(t, alone(dir, base, "--engine", "btree", "--etcd", etcd, "--snapshot-bytes-per-second", "1000000")...)
	p.line(t, "n1 pid=")

	write(`"log_level": "debug", "engine": "pebble", "timings": {"election": "2s"},
		"limits": {"memory_budget": 134217728, "cache_bytes": 2097152, "snapshot_bytes_per_second": 2000000}`)
	p.signal(t, syscall.SIGHUP)
	p.logged(t, "changed=limits.memory_budget,log_level\n")
	p.logged(t, "settings=timings.election,limits.cache_bytes\n")
	require.True(t, hasBudget(128<<20))
	eventually(t, "debug lines are logged", func() bool {
		as("bob").good("put", "k", "v")
		return strings.Contains(p.errs.String(), "level=DEBUG")
	})

	write(`"log_level": "loud", "limits": {"memory_budget": 268435456}`)
	p.signal(t, syscall.SIGHUP)
	p.logged(t, "log_level: expected debug")
	require.NoError(t, os.Remove(at("config.json")))
	p.signal(t, syscall.SIGHUP)
	p.logged(t, "config.json: no such file")
	require.True(t, hasBudget(128<<20), "neither has changed anything")

	write(`"log_level": "error"`)
	p.signal(t, syscall.SIGHUP)
	p.logged(t, `level=ERROR msg="the configuration was reloaded"`)
	require.True(t, hasBudget(192<<20), "a removed key returns to its default")

	alice, err := secure.Load(secure.Options{Cert: at("alice.crt"), Key: at("alice.key"), CA: at("ca.crt")})
	require.NoError(t, err)
	as("alice").good("get", "k")
	require.Contains(t, runCert(t, dir, "revoke", at("alice.crt")), `of "alice"`)
	for _, address := range []string{fmt.Sprintf("127.0.0.1:%d", base+11), etcd} {
		eventually(t, address+" refuses the certificate", func() bool { return isRefused(t.Context(), alice, address) })
	}
	as("bob").good("get", "k")
	p.signal(t, syscall.SIGTERM)
	require.Zero(t, p.end(t))
}

// isRefused reports whether a port answers an identity with a TLS alert.
func isRefused(ctx context.Context, id *secure.Identity, address string) bool {
	conn, err := id.Dial(ctx, address)
	if err == nil {
		defer conn.Close()
		_, err = conn.Read(make([]byte, 1))
	}
	return err != nil && strings.Contains(err.Error(), "bad certificate")
}

func TestCheckVerifiesCertificates(t *testing.T) {
	t.Parallel()
	ours, theirs := t.TempDir(), t.TempDir()
	for _, args := range []string{"ca", "node n1 host-a", "node n2 host-a", "revoke"} {
		runCert(t, ours, strings.Fields(args)...)
		runCert(t, theirs, strings.Fields(args)...)
	}
	check := func(more ...string) result {
		return run(append([]string{"server", "--check", "--dir", ours, "--tls-ca", ours + "/ca.crt",
			"--tls-cert", ours + "/n1.crt", "--tls-key", ours + "/n1.key", "--client", "host-a:7411"}, more...)...)
	}
	const peers = "--peers=n1=host-a:7412,n2=host-b:7412"
	r := check(peers, "--tls-crl", ours+"/ca.crl")
	require.Zero(t, r.status, r.err)
	require.Empty(t, r.err)
	for reason, flags := range map[string][]string{
		"for the node n1, found one for": {"--tls-cert", ours + "/n2.crt", "--tls-key", ours + "/n2.key"},
		"does not match":                 {"--tls-key", ours + "/n2.key"},
		"unknown authority":              {"--tls-ca", theirs + "/ca.crt"},
		"for the cluster":                {"--cluster", "other"},
		"the host host-c":                {"--client", "host-c:7411"},
		"not signed by an authority":     {"--tls-crl", theirs + "/ca.crl"},
	} {
		r := check(append(flags, peers)...)
		require.Equal(t, cli.ExitFailed, r.status, reason)
		require.Contains(t, r.err, reason)
	}
	r = check("--id", "n9")
	require.Zero(t, r.status, "a node that is alone works")
	require.Contains(t, r.err, "warning: ")

	for reason, args := range map[string][]string{
		"not issued by": {theirs + "/n1.crt"}, "authority itself": {ours + "/ca.crt"},
		"found none": {ours + "/n1.key"}, "hexadecimal": {"--serial", "xyz"},
	} {
		require.Contains(t, run(append([]string{"cert", "revoke", "--dir", ours}, args...)...).err, reason)
	}
	pair, err := tls.LoadX509KeyPair(ours+"/n1.crt", ours+"/n1.key")
	require.NoError(t, err)
	runCert(t, ours, "revoke", "--serial", pair.Leaf.SerialNumber.Text(16))
	runCert(t, ours, "revoke", ours+"/n2.crt")
	require.Contains(t, check(peers, "--tls-crl", ours+"/ca.crl").err, "is revoked", "the list keeps its entries")
}
