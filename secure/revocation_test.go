package secure

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"io"
	"math/big"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func serialOf(id *Identity) *big.Int { return id.current().own[0].SerialNumber }

func (f *files) list(revoked ...*Identity) (list []byte) {
	list, err := f.authority.Revoke(nil)
	require.NoError(f.t, err)
	for _, id := range revoked {
		list, err = f.authority.Revoke(list, serialOf(id))
		require.NoError(f.t, err)
	}
	return list
}

func (f *files) writeList(list []byte) {
	require.NoError(f.t, os.WriteFile(f.path("new.crl"), list, 0o600))
	require.NoError(f.t, os.Rename(f.path("new.crl"), f.path("ca.crl")))
}

func (f *files) withList(o *Options) { o.CRL = f.path("ca.crl") }

// lookNow reads the files again, whatever their times say.
func lookNow(id *Identity) {
	id.mu.Lock()
	id.crlVersion = version{size: -1}
	id.mu.Unlock()
	id.reload(make(chan struct{}))
}

func TestRevocationClosesAndRefusesConnections(t *testing.T) {
	t.Parallel()
	f := newFiles(t, "prod")
	f.writeList(f.list())
	n1, n2, n3 := f.node("n1", f.withList), f.node("n2"), f.node("n3")
	ports := map[Port]*echo{}
	var revoked, kept []net.Conn
	open := func(from *Identity, e *echo) net.Conn {
		conn, err := from.DialPeer(t.Context(), e.address)
		require.NoError(t, err)
		_, err = conn.Write([]byte("L"))
		require.NoError(t, err)
		_, err = io.ReadFull(conn, make([]byte, 1))
		require.NoError(t, err)
		accepted := <-e.conns
		t.Cleanup(func() { _, _ = conn.Close(), accepted.Close() })
		require.NoError(t, conn.SetDeadline(time.Now().Add(time.Minute)))
		return conn
	}
	t.Cleanup(func() {
		n1.mu.Lock()
		defer n1.mu.Unlock()
		require.Empty(t, *n1.watched)
		require.Nil(t, n1.poll)
	})
	for _, port := range []Port{ForPeers, ForClients, ForHTTP2, ForAnybodyKnown} {
		ports[port] = listen(t, n1, port)
		revoked, kept = append(revoked, open(n2, ports[port])), append(kept, open(n3, ports[port]))
	}
	other := listen(t, n2, ForPeers)
	revoked = append(revoked, open(n1, other))

	f.writeList(f.list(n2))
	for _, conn := range revoked { // No new connection makes the node look at the file.
		_, err := conn.Read(make([]byte, 1))
		require.Error(t, err)
		require.NotErrorIs(t, err, os.ErrDeadlineExceeded)
	}
	for _, conn := range kept {
		require.NoError(t, conn.SetDeadline(time.Now().Add(10*time.Millisecond)))
		_, err := conn.Read(make([]byte, 1))
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	}
	for _, e := range ports {
		conn, err := n2.Dial(t.Context(), e.address)
		require.NoError(t, err)
		require.Error(t, say(conn))
		require.ErrorContains(t, (<-e.conns).(*Conn).secured.Load().Handshake(), `certificate of "n2"`)
	}
	_, err := n1.DialPeer(t.Context(), other.address)
	require.ErrorContains(t, err, "is revoked")
}

func TestUnusableRevocationLists(t *testing.T) {
	t.Parallel()
	f, foreign := newFiles(t, "prod"), newFiles(t, "prod")
	alice := f.client("alice")
	good := f.list(alice)
	f.writeList(good)
	n1 := f.node("n1", f.withList)
	for reason, list := range map[string][]byte{
		"ca.crl: open": nil, "expected an X.509": {}, "only 1 of 2": slices.Concat(good, good[:100]),
		"not signed by an authority": foreign.list(),
	} {
		if f.writeList(list); list == nil {
			require.NoError(t, os.Remove(f.path("ca.crl")))
		}
		_, err := Load(n1.opts)
		require.ErrorContains(t, err, reason)
		lookNow(n1)
		require.Contains(t, strings.Join(n1.Warnings(), "\n"), reason)
		require.Error(t, n1.admit(n1.current(), nil, alice.current().own), "the previous list stays")
	}
	_, err := foreign.authority.Revoke(good)
	require.ErrorContains(t, err, "of this authority")

	bob := f.client("bob")
	expired, err := x509.CreateRevocationList(rand.Reader, &x509.RevocationList{
		Number: big.NewInt(9), ThisUpdate: time.Now().Add(-2 * day), NextUpdate: time.Now().Add(-day),
		RevokedCertificateEntries: []x509.RevocationListEntry{{SerialNumber: serialOf(bob), RevocationTime: time.Now()}},
	}, f.authority.cert, f.authority.key)
	require.NoError(t, err)
	f.writeList(expired) // in DER
	require.NoError(t, os.WriteFile(f.path("n1.key"), nil, 0o600))
	lookNow(n1)
	require.Error(t, n1.admit(n1.current(), nil, bob.current().own), "it applies, and a damaged key does not block it")
	require.Error(t, n1.admit(n1.current(), nil, alice.current().own), "an earlier revocation stays")
	require.Contains(t, strings.Join(n1.Warnings(), "\n"), "it still applies")
}

func TestASerialNumberBelongsToItsAuthority(t *testing.T) {
	t.Parallel()
	old, renewed := newFiles(t, "prod"), newFiles(t, "prod")
	alice, bob := renewed.client("alice"), renewed.client("bob")
	var both []byte
	for _, f := range []*files{old, renewed} {
		both = append(both, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: f.authority.cert.Raw})...)
	}
	require.NoError(t, os.WriteFile(old.path("ca.crt"), both, 0o600))
	old.writeList(slices.Concat(old.list(alice), renewed.list(bob)))
	n1 := old.node("n1", old.withList)
	require.NoError(t, n1.admit(n1.current(), nil, alice.current().own))
	require.Error(t, n1.admit(n1.current(), nil, bob.current().own))
}

// reissue returns the node n1 with a changed certificate.
func (f *files) reissue(change func(*x509.Certificate)) *Identity {
	c := *f.node("n1").current().own[0]
	c.RawSubject = nil
	change(&c)
	der, err := x509.CreateCertificate(rand.Reader, &c, f.authority.cert, c.PublicKey, f.authority.key)
	require.NoError(f.t, err)
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	require.NoError(f.t, os.WriteFile(f.path("n1.crt"), text, 0o600))
	return f.load("n1")
}

func TestCheckSelf(t *testing.T) {
	t.Parallel()
	f := newFiles(t, "prod")
	require.NoError(t, f.node("n1").CheckSelf("n1", "prod", "127.0.0.1", "n1.test"))
	for reason, change := range map[string]func(*x509.Certificate){
		"lacks serverAuth":      func(c *x509.Certificate) { c.ExtKeyUsage = c.ExtKeyUsage[:1] },
		"lacks clientAuth":      func(c *x509.Certificate) { c.ExtKeyUsage = c.ExtKeyUsage[1:] },
		"is not yet valid":      func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Hour) },
		"the host 127.0.0.1":    func(c *x509.Certificate) { c.IPAddresses = nil },
		"for the node n1":       func(c *x509.Certificate) { c.Subject, c.DNSNames = pkix.Name{CommonName: "n2"}, nil },
		`the cluster "prod", f`: func(c *x509.Certificate) { c.Subject.Organization = []string{"test"} },
	} {
		require.ErrorContains(t, f.reissue(change).CheckSelf("n1", "prod", "127.0.0.1"), reason)
	}

	key, err := ecdsa.GenerateKey(elliptic.P224(), rand.Reader)
	require.NoError(t, err)
	own := f.node("n1").current()
	der, err := x509.CreateCertificate(rand.Reader, own.own[0], f.authority.cert, key.Public(), f.authority.key)
	require.NoError(t, err)
	chain := []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}
	weak, err := Load(Options{Config: &tls.Config{RootCAs: own.pool, Certificates: chain}})
	require.NoError(t, err)
	require.ErrorContains(t, weak.CheckSelf("n1", "prod"), "handshake fails")
}

func TestTheWarningScalesWithTheLifetime(t *testing.T) {
	t.Parallel()
	f := newFiles(t, "prod")
	for _, c := range []struct {
		lifetime, left time.Duration
		warning        string
	}{
		{day, 8 * time.Hour, ""}, {day, 210 * time.Minute, "expires in 3 hours"},
		{90 * day, 20 * day, ""}, {90 * day, 17*day + time.Hour, "expires in 17 days"},
		{365 * day, 31 * day, ""}, {365 * day, 29*day + time.Hour, "expires in 29 days"},
	} {
		warnings := f.reissue(func(cert *x509.Certificate) {
			cert.NotAfter = time.Now().Add(c.left)
			cert.NotBefore = cert.NotAfter.Add(-c.lifetime)
		}).Warnings()
		require.Equal(t, c.warning == "", len(warnings) == 0, "%+v: %v", c, warnings)
		require.Contains(t, strings.Join(warnings, ""), c.warning)
	}
}

// The node would refuse its next start, so the operator has to learn of the list before that.
func TestAListWhoseAuthorityIsRemovedCausesAWarning(t *testing.T) {
	t.Parallel()
	f, old := newFiles(t, "prod"), newFiles(t, "old")
	trust := func(all ...*files) {
		var text []byte
		for _, x := range all {
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: x.authority.cert.Raw})...)
		}
		require.NoError(t, os.WriteFile(f.path("ca.crt"), text, 0o600))
	}
	trust(f, old)
	f.writeList(old.list())
	n1 := f.node("n1", f.withList)
	trust(f)
	for range 2 {
		n1.reload(make(chan struct{}))
		require.Contains(t, strings.Join(n1.Warnings(), "\n"), "not signed by an authority")
	}
	f.writeList(f.list())
	lookNow(n1)
	require.NoError(t, n1.Failure())
}

func TestARevokedIntermediateIsRefusedAlthoughItIsTrusted(t *testing.T) {
	t.Parallel()
	f := newFiles(t, "prod")
	trusted, err := os.ReadFile(f.path("ca.crt"))
	require.NoError(t, err)
	line := []*Authority{f.authority}
	for i, name := range []string{"division", "team"} {
		pair, err := line[i].sign(&x509.Certificate{Subject: pkix.Name{CommonName: name, Organization: []string{"prod"}},
			IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}, time.Duration(10-i)*day)
		require.NoError(t, err)
		next, err := OpenAuthority(pair)
		require.NoError(t, err)
		line = append(line, next)
		trusted = append(trusted, pair.Cert...)
	}
	require.NoError(t, os.WriteFile(f.path("ca.crt"), trusted, 0o600))
	app := (&files{t, f.dir, line[2]}).client("app").current().own
	f.writeList(f.list())
	n1 := f.node("n1", f.withList)
	require.NoError(t, n1.admit(n1.current(), nil, app))
	list, err := f.authority.Revoke(nil, line[1].cert.SerialNumber)
	require.NoError(t, err)
	f.writeList(list)
	lookNow(n1)
	require.ErrorContains(t, n1.admit(n1.current(), nil, app), `"division"`)
	require.NoError(t, n1.admit(n1.current(), nil, f.client("alice").current().own))
}

func TestAnOlderListUndoesNoRevocation(t *testing.T) {
	t.Parallel()
	f := newFiles(t, "prod")
	alice := f.client("alice")
	old := f.list()
	f.writeList(old)
	n1 := f.node("n1", f.withList)
	require.NoError(t, n1.RememberRevocations(f.dir))
	for _, list := range [][]byte{f.list(alice), old} {
		f.writeList(list)
		lookNow(n1)
		require.Error(t, n1.admit(n1.current(), nil, alice.current().own))
	}
	restarted := f.load("n1", f.withList)
	require.NoError(t, restarted.RememberRevocations(f.dir))
	require.Error(t, restarted.admit(restarted.current(), nil, alice.current().own))
	require.NoError(t, restarted.Failure())
	require.NoError(t, os.WriteFile(f.path(revokedFile), []byte("rubbish"), 0o600))
	require.ErrorContains(t, restarted.RememberRevocations(f.dir), "copy it from another node")
}

func TestACertificateWithoutUsagesIsNoNode(t *testing.T) {
	t.Parallel()
	f := newFiles(t, "prod")
	bare := f.reissue(func(c *x509.Certificate) { c.ExtKeyUsage = nil })
	shown := tls.ConnectionState{PeerCertificates: bare.current().own}
	require.ErrorContains(t, f.node("n2").current().verifyNode(shown), "serverAuth")
	require.NoError(t, bare.current().verifyNode(shown), "a cluster of such nodes keeps working")
	require.Contains(t, strings.Join(bare.Warnings(), "\n"), "no extended key usage")
}
