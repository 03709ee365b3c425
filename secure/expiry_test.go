package secure

import (
	"bytes"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestAuthoritiesThatEndAreWarnedOf covers the node's own authority, which may expire before or
// with its certificates, and other trusted ones. One that expired long ago is no longer needed.
func TestAuthoritiesThatEndAreWarnedOf(t *testing.T) {
	soon := func(*x509.Certificate) time.Duration { return 14 * day }
	f := newFiles(t, "prod")
	pair, err := f.authority.Node("n1", nil, 29*day)
	require.NoError(t, err)
	f.write("n1", pair)
	trust := func(authorities ...[]byte) *Identity {
		require.NoError(t, os.WriteFile(f.path("ca.crt"), bytes.Join(authorities, nil), 0o600))
		return f.load("n1")
	}
	ours, err := os.ReadFile(f.path("ca.crt"))
	require.NoError(t, err)
	made := func(cluster string, validFor time.Duration) []byte {
		_, p, err := NewAuthority(cluster, validFor)
		require.NoError(t, err)
		return p.Cert
	}
	// ending is our authority with less time left, as a certificate of others' tools may outlive its
	// authority.
	ending := func(left time.Duration) []byte {
		c := *f.authority.cert
		c.NotAfter = time.Now().Add(left)
		der, err := x509.CreateCertificate(rand.Reader, &c, &c, &f.authority.key.PublicKey, f.authority.key)
		require.NoError(t, err)
		return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	}

	n1 := trust(ours, made("old", -time.Minute))
	require.Empty(t, n1.ending(soon))
	require.Greater(t, time.Until(n1.Expires()), 28*day)

	n1 = trust(ours, made("partners", 3*day+time.Hour))
	require.Len(t, n1.ending(soon), 1)
	require.Contains(t, n1.ending(soon)[0],
		`the authority "authority of partners" in `+f.path("ca.crt")+" expires in 3 days, and its certificates will then be rejected")
	require.Greater(t, time.Until(n1.Expires()), 28*day)

	n1 = trust(ending(5*day + time.Hour))
	require.Len(t, n1.ending(soon), 1)
	require.Contains(t, n1.ending(soon)[0], "expires in 5 days")
	require.Less(t, time.Until(n1.Expires()), 6*day, "nobody accepts the certificate from then on")
	require.Contains(t, trust(ending(-time.Minute)).ending(soon)[0],
		`the authority "authority of prod" in `+f.path("ca.crt")+" has expired")
	require.Greater(t, time.Until(trust(ending(-time.Minute), ours).Expires()), 28*day, "it was renewed")
}
