package secure

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	oldSecret = "Zk3vQ8pLr1XwT7uYb2NcH5dJm9AeG4sKo6fVi0RxWqE="
	newSecret = "9f2c41d7e08b63a5c1fe7402b9d8365ae4710cfb82d5963e0a7c4f1b58e2d693"
)

func mustLoad(t *testing.T, o Options, node string) *Identity {
	t.Helper()
	id, err := Load(o)
	require.NoError(t, err)
	id, err = id.ForNode(node)
	require.NoError(t, err)
	return id
}

// meet dials a port, and returns what each side makes of it.
func meet(t *testing.T, from, to *Identity, p Port) (dialed, accepted error) {
	e, dial := listen(t, to, p), from.Dial
	if p == ForPeers {
		dial = from.DialPeer
	}
	conn, dialed := dial(t.Context(), e.address)
	if dialed == nil {
		dialed = say(conn)
	}
	accepted = <-e.ends
	_ = (<-e.conns).Close()
	return dialed, accepted
}

func requireMeet(t *testing.T, from, to *Identity, p Port) {
	t.Helper()
	dialed, accepted := meet(t, from, to, p)
	require.NoError(t, dialed)
	require.NoError(t, accepted)
}

// The expected values come from another implementation of HKDF and P-256.
func TestASecretAlwaysGivesTheSameAuthority(t *testing.T) {
	a, pair, err := SecretAuthority(Options{Secret: oldSecret + "\r\n"})
	require.NoError(t, err)
	scalar, err := a.key.Bytes()
	require.NoError(t, err)
	require.Equal(t, "46c14120465b0e2598ef9382c5f8c9566530f681e613c868a5c29788048566d1", hex.EncodeToString(scalar))
	require.Equal(t, "8ee03f73534283edd5e63d940eecf725f2c299a2", hex.EncodeToString(a.cert.SubjectKeyId))
	require.Equal(t, "CN=ledgerkv secret 8ee03f73534283ed,OU=ledgerkv-secret", a.cert.Subject.String())
	_, err = OpenAuthority(pair)
	require.NoError(t, err)
	_, _, err = SecretAuthority(Options{Secret: oldSecret + "," + newSecret})
	require.ErrorContains(t, err, "expected one secret")
}

func TestWeakSecretsAreRefusedWithoutBeingShown(t *testing.T) {
	for secret, reason := range map[string]string{
		"\n":                                          "is empty",
		"hunter2":                                     "fewer than 32",
		newSecret[:31]:                                "fewer than 32",
		strings.Repeat("a", 64):                       "pattern",
		strings.Repeat("Tr0ub4dor&3", 4):              "pattern",
		"0123456789abcdef0f1e2d3c4b5a6978":            "pattern",
		"zyxwvutsrqPONMLKJIHGfedcba987654":            "pattern",
		"correct-horse-battery-staple-2024":           "words",
		"correcthorsebatterystapleandmore":            "words",
		"ThisIsMyVerySecretKeyForProduction2024!":     "words",
		"correct horse battery staple, and then some": "parts",
		`"` + oldSecret + `"`:                         "quotes",
		oldSecret + "\u200b":                          "printable ASCII",
		oldSecret + ",hunter2":                        "part 2 of the secret is too weak",
		oldSecret + strings.Repeat(" ", 5000):         "more than 4096 bytes",
	} {
		_, err := Load(Options{Secret: secret})
		require.ErrorContains(t, err, reason, secret)
		require.ErrorContains(t, err, `"ledgerkv secret"`)
		require.NotContains(t, err.Error(), secret[:min(len(secret), 7)])
	}
}

func TestRandomSecretsAreAccepted(t *testing.T) {
	random := rand.NewChaCha8([32]byte{})
	for range 300 {
		b := make([]byte, 48)
		_, _ = random.Read(b)
		for _, secret := range []string{
			hex.EncodeToString(b[:16]), hex.EncodeToString(b[:32]), base64.StdEncoding.EncodeToString(b[:24]),
			base64.StdEncoding.EncodeToString(b[:32]), base64.RawURLEncoding.EncodeToString(b),
		} {
			require.Empty(t, flawOf(secret), secret)
		}
	}
}

func TestSidesThatShareAnySecretConnect(t *testing.T) {
	secrets := []string{oldSecret, newSecret, oldSecret + "," + newSecret, newSecret + "\n" + oldSecret + "\n"}
	for i, ours := range secrets {
		for k, theirs := range secrets {
			to := mustLoad(t, Options{Secret: theirs}, "n2")
			for port, name := range map[Port]string{ForPeers: "n1", ForClients: ""} {
				dialed, accepted := meet(t, mustLoad(t, Options{Secret: ours}, name), to, port)
				if i+k == 1 {
					require.ErrorContains(t, dialed, "a different secret")
					require.ErrorContains(t, accepted, "a different secret")
					continue
				}
				require.NoError(t, dialed, "%d to %d", i, k)
				require.NoError(t, accepted, "%d to %d", i, k)
			}
		}
	}
}

func TestAClientAtAPeerPortIsToldOfThePortAndNotOfTheSecret(t *testing.T) {
	for secret, want := range map[string]string{oldSecret: "its peer port", newSecret: "a different secret"} {
		peers := listen(t, mustLoad(t, Options{Secret: oldSecret}, "n1"), ForPeers)
		conn, err := mustLoad(t, Options{Secret: secret}, "").Dial(t.Context(), peers.address)
		if err == nil {
			_, err = conn.Read(make([]byte, 1))
			_ = conn.Close()
		}
		require.ErrorContains(t, err, want)
		require.Error(t, <-peers.ends)
		_ = (<-peers.conns).Close()
	}
}

func TestASecretsCertificatesKeepNamesAndRights(t *testing.T) {
	o := Options{Secret: oldSecret}
	n1, n2, client := mustLoad(t, o, "n1"), mustLoad(t, o, "n2"), mustLoad(t, o, "")
	peers := listen(t, n2, ForPeers)
	conn, err := n1.DialPeer(t.Context(), peers.address)
	require.NoError(t, err)
	require.NoError(t, n1.CheckNode(conn, "n2", "orders"))
	require.Error(t, n1.CheckNode(conn, "n3", "orders"))
	require.NoError(t, say(conn))
	require.True(t, MayJoin(<-peers.conns))

	clients := listen(t, n2, ForClients)
	conn, err = client.Dial(t.Context(), clients.address)
	require.NoError(t, err)
	require.NoError(t, say(conn))
	name, isNode := NameOf(<-clients.conns)
	require.Equal(t, "cluster-secret", name)
	require.False(t, isNode)
	_, accepted := meet(t, client, n2, ForPeers)
	require.Error(t, accepted, "a client's certificate is not a node's")

	require.NoError(t, n1.CheckSelf("n1", "orders", "host-a"))
	require.Empty(t, n1.Warnings())
	require.Zero(t, n1.Expires())
}

func TestOtherClientsVerifyANodeAtAnyNameAndTime(t *testing.T) {
	_, ca, err := SecretAuthority(Options{Secret: newSecret})
	require.NoError(t, err)
	roots := x509.NewCertPool()
	require.True(t, roots.AppendCertsFromPEM(ca.Cert))
	e := listen(t, mustLoad(t, Options{Secret: oldSecret + "," + newSecret}, "n1"), ForAnybody)
	for host, year := range map[string]int{"127.0.0.1": 1971, "orders.internal": 2999} {
		now := func() time.Time { return time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC) }
		conn, err := tls.Dial("tcp", e.address, &tls.Config{RootCAs: roots, ServerName: host, Time: now})
		require.NoError(t, err, host)
		require.NoError(t, say(conn))
	}
}

func TestOnlyASecretsCertificateIsValidForEveryHost(t *testing.T) {
	f := newFiles(t, "prod")
	o := Options{Secret: oldSecret, CA: f.path("ca.crt")}
	verify := func(node *Identity, host string) error {
		return mustLoad(t, o, "").current().verifyServer(tls.ConnectionState{PeerCertificates: node.current().own}, host)
	}
	require.NoError(t, verify(mustLoad(t, o, "n1"), "192.0.2.1"))
	require.NoError(t, verify(f.node("n2"), "n2.test"))
	require.ErrorAs(t, verify(f.node("n2"), "192.0.2.1"), new(x509.HostnameError))
}

// A secret's certificates are valid for every host, so only their key usage keeps a client from posing as a node.
func TestAClientsCertificateDoesNotPassAsAServers(t *testing.T) {
	o := Options{Secret: oldSecret}
	presented := tls.ConnectionState{PeerCertificates: mustLoad(t, o, "").current().own}
	err := mustLoad(t, o, "").current().verifyServer(presented, "n1.test")
	var invalid x509.CertificateInvalidError
	require.ErrorAs(t, err, &invalid)
	require.Equal(t, x509.IncompatibleUsage, invalid.Reason)
}

func TestNodesMoveFromCertificatesToASecret(t *testing.T) {
	f := newFiles(t, "prod")
	steps := []*Identity{
		f.node("n1"),
		f.node("n2", func(o *Options) { o.Secret = oldSecret }),
		mustLoad(t, Options{Secret: oldSecret, CA: f.path("ca.crt")}, "n3"),
		mustLoad(t, Options{Secret: oldSecret}, "n4"),
	}
	for i := 1; i < len(steps); i++ {
		for _, port := range []Port{ForPeers, ForClients} {
			requireMeet(t, steps[i-1], steps[i], port)
			requireMeet(t, steps[i], steps[i-1], port)
		}
	}
	_, accepted := meet(t, steps[1], steps[3], ForPeers)
	require.Error(t, accepted, "the old authority is no longer trusted")
}

func TestASecretFileIsReloaded(t *testing.T) {
	file := filepath.Join(t.TempDir(), "secret")
	require.NoError(t, os.WriteFile(file, []byte(oldSecret+"\n"), 0o600))
	node := mustLoad(t, Options{SecretFile: file}, "n1")
	replace := func(text string) {
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		node.reload(make(chan struct{}))
	}
	before, after := mustLoad(t, Options{Secret: oldSecret}, "n2"), mustLoad(t, Options{Secret: newSecret}, "n2")
	replace("")
	require.Contains(t, strings.Join(node.Warnings(), "\n"), "is empty")
	requireMeet(t, before, node, ForPeers)
	replace("\ufeff" + newSecret + "\r\n")
	require.Empty(t, node.Warnings())
	require.Equal(t, "n1", node.Name())
	requireMeet(t, after, node, ForPeers)
	_, accepted := meet(t, before, node, ForPeers)
	require.Error(t, accepted)
}

func TestASecretsAuthorityIssuesAndRevokesClients(t *testing.T) {
	a, ca, err := SecretAuthority(Options{Secret: oldSecret})
	require.NoError(t, err)
	f := &files{t, t.TempDir(), a}
	f.write("ca", ca)
	alice, bob := f.client("alice"), f.client("bob")
	list, err := a.Revoke(nil, bob.current().own[0].SerialNumber)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(f.path("ca.crl"), list, 0o600))
	node := mustLoad(t, Options{Secret: oldSecret, CRL: f.path("ca.crl")}, "n1")
	requireMeet(t, alice, node, ForClients)
	_, accepted := meet(t, bob, node, ForClients)
	require.ErrorContains(t, accepted, "revoked")
}

func TestASecretInPlaceOfItsFileIsNotShown(t *testing.T) {
	f := newFiles(t, "prod")
	key := "-----BEGIN PRIVATE KEY-----\n" + newSecret + "\n-----END PRIVATE KEY-----"
	for option, o := range map[string]Options{
		"Options.SecretFile": {SecretFile: newSecret},
		"Options.Key":        {Cert: f.path("ca.crt"), Key: newSecret},
		"Options.Cert":       {Cert: key, Key: key},
		"Options.CA":         {CA: key},
	} {
		_, err := Load(o)
		require.ErrorContains(t, err, option)
		want := os.ErrNotExist
		if runtime.GOOS == "windows" && (o.Cert == key || o.CA == key) {
			want = syscall.Errno(123) // ERROR_INVALID_NAME, because of the line breaks
		}
		require.ErrorIs(t, err, want)
		var cause *os.PathError
		require.ErrorAs(t, err, &cause)
		require.NotContains(t, err.Error()+cause.Path, newSecret[:8])
	}
	dir := t.TempDir()
	_, err := Load(Options{SecretFile: dir})
	require.ErrorContains(t, err, dir, "a name that exists is no secret")
}

// rotatingNode returns a node with both secrets in its file, and a function that removes the old one.
func rotatingNode(t *testing.T) (node *Identity, removeOld func()) {
	file := filepath.Join(t.TempDir(), "secret")
	require.NoError(t, os.WriteFile(file, []byte(oldSecret+","+newSecret), 0o600))
	return mustLoad(t, Options{SecretFile: file}, "n1"), func() {
		require.NoError(t, os.WriteFile(file+".new", []byte(newSecret), 0o600))
		require.NoError(t, os.Rename(file+".new", file))
	}
}

func TestRemovingASecretClosesOnlyItsConnections(t *testing.T) {
	t.Parallel()
	node, removeOld := rotatingNode(t)
	open := func(from, to *Identity, p Port) net.Conn {
		e, dial := listen(t, to, p), from.Dial
		if p == ForPeers {
			dial = from.DialPeer
		}
		conn, err := dial(t.Context(), e.address)
		require.NoError(t, err)
		_, err = conn.Write([]byte("L"))
		require.NoError(t, err)
		_, err = io.ReadFull(conn, make([]byte, 1))
		require.NoError(t, err)
		accepted := <-e.conns
		t.Cleanup(func() { _, _ = conn.Close(), accepted.Close() })
		return conn
	}
	connect := func(secret string) (conns []net.Conn) {
		other := mustLoad(t, Options{Secret: secret}, "n2")
		for _, port := range []Port{ForPeers, ForClients} {
			conns = append(conns, open(other, node, port), open(node, other, port))
		}
		return conns
	}
	closed, kept := connect(oldSecret), append(connect(newSecret), connect(oldSecret+","+newSecret)...)

	removeOld()
	for _, conn := range closed { // No new connection makes the node look at the file.
		_ = conn.SetDeadline(time.Now().Add(time.Minute)) // It may be closed already.
		_, err := conn.Read(make([]byte, 1))
		require.Error(t, err)
		require.NotErrorIs(t, err, os.ErrDeadlineExceeded)
	}
	for _, conn := range kept {
		require.NoError(t, conn.SetDeadline(time.Now().Add(10*time.Millisecond)))
		_, err := conn.Read(make([]byte, 1))
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	}
}

func TestAHandshakeFailsIfItsSecretIsRemovedMeanwhile(t *testing.T) {
	t.Parallel()
	node, removeOld := rotatingNode(t)
	e := listen(t, node, ForClients)
	config := mustLoad(t, Options{Secret: oldSecret}, "").ClientConfig()
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		removeOld()
		node.reload(make(chan struct{}))
		return &config.Certificates[0], nil
	}
	conn, err := tls.Dial("tcp", e.address, config)
	require.NoError(t, err)
	require.Error(t, say(conn))
	require.ErrorContains(t, <-e.ends, "a different secret")
}
