package secure

import (
	"crypto/tls"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestAConfigInPlaceOfFiles: the ports check what they do with files, and what the program adds.
func TestAConfigInPlaceOfFiles(t *testing.T) {
	f := newFiles(t, "prod")
	load := func(c *tls.Config) *Identity {
		id, err := Load(Options{Config: c})
		require.NoError(t, err)
		return id
	}
	first, second := f.node("n1").current(), f.node("n2").current()
	n1 := load(&tls.Config{RootCAs: first.pool, Certificates: first.chain, VerifyConnection: func(s tls.ConnectionState) error {
		if s.PeerCertificates[0].Subject.CommonName == "n3" {
			return errors.New("revoked")
		}
		return nil
	}})
	n2 := load(&tls.Config{RootCAs: first.pool,
		GetCertificate:       func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &second.chain[0], nil },
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &second.chain[0], nil }})
	nameless := load(&tls.Config{RootCAs: first.pool})
	require.NoError(t, errors.Join(n1.CheckFiles(), n2.CheckFiles()))
	require.Error(t, nameless.CheckFiles())
	require.Error(t, load(&tls.Config{Certificates: first.chain}).CheckFiles())
	require.Equal(t, "n1", n1.Name())
	require.Equal(t, first.expires, n1.Expires())

	peers, clients := listen(t, n1, ForPeers), listen(t, n2, ForClients)
	for name, c := range map[string]struct {
		id           *Identity
		peer, client bool
	}{
		"a node":              {n2, true, true},
		"one that n1 refuses": {f.node("n3"), false, true},
		"a client":            {f.client("alice"), false, true},
		"no certificate":      {nameless, false, false},
	} {
		conn, err := c.id.DialPeer(t.Context(), peers.address)
		require.Equal(t, c.peer, err == nil && say(conn) == nil, name)
		conn, err = c.id.Dial(t.Context(), clients.address)
		require.Equal(t, c.client, err == nil && say(conn) == nil, name)
	}

	_, err := Load(Options{Config: &tls.Config{}, CA: f.path("ca.crt")})
	require.ErrorContains(t, err, "found both")
	_, err = Load(Options{Config: &tls.Config{InsecureSkipVerify: true}})
	require.ErrorContains(t, err, "InsecureSkipVerify")
}

func TestCertificateListsAreCopied(t *testing.T) {
	m := newFiles(t, "prod").node("n1").current()
	given := []tls.Certificate{m.chain[0]}
	id, err := Load(Options{Config: &tls.Config{RootCAs: m.pool, Certificates: given}})
	require.NoError(t, err)
	given[0] = tls.Certificate{}
	id.ClientConfig().Certificates[0] = tls.Certificate{}
	require.Equal(t, m.chain, id.ClientConfig().Certificates)
}
