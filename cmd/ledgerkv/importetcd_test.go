package main

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/hex"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/secure"
)

// secureEtcd starts a node whose etcd port has TLS, and the user root with the password "sesame". certs has the
// authority and root's certificate.
func secureEtcd(t *testing.T) (s session, address, certs string) {
	certs = t.TempDir()
	file := func(name string) string { return filepath.Join(certs, name) }
	runCert(t, certs, "ca")
	runCert(t, certs, "node", "n1", "127.0.0.1")
	runCert(t, certs, "client", "root")
	base := freeBase(t)
	address = testproc.Address(t)
	start(t, alone(t.TempDir(), base, "--engine", "btree", "--etcd", address,
		"--tls-ca", file("ca.crt"), "--tls-cert", file("n1.crt"), "--tls-key", file("n1.key"))...).line(t, "n1 pid=")
	s = newSession(t, base, 1)
	s.flags = []string{"--tls-ca", file("ca.crt"), "--tls-cert", file("root.crt"), "--tls-key", file("root.key")}
	s.good("user", "add", "root=admin")

	identity, err := secure.Load(secure.Options{CA: file("ca.crt"), Cert: file("root.crt"), Key: file("root.key")})
	require.NoError(t, err)
	c, err := client.Open(client.Options{Endpoints: []string{s.endpoints}, TLS: identity})
	require.NoError(t, err)
	defer c.Close()
	salt := [16]byte{1}
	key, err := pbkdf2.Key(sha256.New, "sesame", salt[:], 600_000, sha256.Size)
	require.NoError(t, err)
	password := access.Password("root", access.HashToken(hex.EncodeToString(key)), salt)
	require.NoError(t, c.UpdateAccess(inMinute(t), func(*access.State) ([]access.Change, error) {
		return []access.Change{access.SetToken(password)}, nil
	}))
	return s, address, certs
}

// The tests with a real etcd are in interop/etcd.
func TestImportFromAnEtcdPort(t *testing.T) {
	t.Parallel()
	source, address, certs := secureEtcd(t)
	source.good("put", "k", "v")
	runCert(t, certs, "client", "stranger")
	importAs := func(name string, more ...string) []string {
		return append([]string{
			"import-etcd", address, "--etcd-ca", filepath.Join(certs, "ca.crt"),
			"--etcd-cert", filepath.Join(certs, name+".crt"), "--etcd-key", filepath.Join(certs, name+".key"),
		}, more...)
	}
	certified := importAs("root", "--group", "copy", "--skip-users")
	s := oneNode(t)
	s.good("group", "create", "copy")
	s.good("put", "old", "v", "--group", "copy")
	require.Contains(t, s.run(certified...).err, "--overwrite replaces")

	follower := start(t,
		append(certified, "--overwrite", "--follow", "--endpoints", s.endpoints, "--timeout", patience.String())...)
	follower.line(t, "carried over")
	source.good("put", "later", "v")
	follower.line(t, "carried over up to revision 3") // An empty etcd is at revision 1.
	follower.signal(t, os.Interrupt)
	require.Zero(t, follower.end(t))
	require.Equal(t, "k\tv\nlater\tv\n", s.good("range", "--group", "copy"))
	require.NotContains(t, s.good("user", "list"), "root")

	require.Contains(t, s.good(importAs("stranger", "--etcd-user", "root:sesame")...), "token of root: ")
	s.refused(cli.ExitFailed, "this cluster has users", "get", "k")
}
