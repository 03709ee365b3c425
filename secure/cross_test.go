package secure

import (
	"crypto/tls"
	"crypto/x509"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// shownToClients returns the certificates that a node with the given secrets presents at a port for clients.
func shownToClients(t *testing.T, secrets string) []*x509.Certificate {
	e := listen(t, mustLoad(t, Options{Secret: secrets}, "n1"), ForAnybody)
	conn, err := tls.Dial("tcp", e.address, &tls.Config{InsecureSkipVerify: true})
	require.NoError(t, err)
	defer conn.Close()
	require.NoError(t, say(conn))
	return conn.ConnectionState().PeerCertificates
}

// followOnePath verifies a chain as OpenSSL does: a certificate's issuer is the trusted authority if that has the
// right name, and otherwise the first presented certificate with that name. It never tries another.
func followOnePath(t *testing.T, shown []*x509.Certificate, trusted *x509.Certificate) {
	t.Helper()
	candidates := append([]*x509.Certificate{trusted}, shown...)
	for c := shown[0]; c != trusted; {
		i := slices.IndexFunc(candidates, func(issuer *x509.Certificate) bool {
			return slices.Equal(issuer.RawSubject, c.RawIssuer) && slices.Equal(issuer.SubjectKeyId, c.AuthorityKeyId)
		})
		require.NotEqual(t, -1, i, "%v has no issuer", c.Subject)
		require.NoError(t, c.CheckSignatureFrom(candidates[i]))
		c = candidates[i]
	}
}

var rotations = []string{oldSecret + "," + newSecret, newSecret + "," + oldSecret}

func TestAClientThatTriesOnePathAcceptsEitherSecretsAuthority(t *testing.T) {
	for _, secrets := range rotations {
		shown := shownToClients(t, secrets)
		for _, secret := range []string{oldSecret, newSecret} {
			a, err := deriveAuthority(secret)
			require.NoError(t, err)
			followOnePath(t, shown, a.cert)
		}
	}
}

func TestARotationsCertificatesDoNotKeepARetiredSecretValid(t *testing.T) {
	retired := mustLoad(t, Options{Secret: oldSecret}, "n2").current()
	current := mustLoad(t, Options{Secret: newSecret}, "n1").current()
	for _, secrets := range rotations {
		saved := shownToClients(t, secrets)
		require.NoError(t, current.verify(saved, x509.ExtKeyUsageServerAuth))
		require.Error(t, current.verify(slices.Concat(retired.own, saved), x509.ExtKeyUsageAny))

		// Other programs and release 0.5 use every certificate that they are shown.
		verifyAll := func(usage x509.ExtKeyUsage, at time.Time) error {
			opts := x509.VerifyOptions{
				Roots: current.pool, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{usage}, CurrentTime: at,
			}
			for _, c := range slices.Concat(retired.own[1:], saved) {
				opts.Intermediates.AddCert(c)
			}
			_, err := retired.own[0].Verify(opts)
			return err
		}
		require.Error(t, verifyAll(x509.ExtKeyUsageClientAuth, time.Now()))
		require.Error(t, verifyAll(x509.ExtKeyUsageServerAuth, time.Now().Add(crossValidity+time.Second)))
	}
}
