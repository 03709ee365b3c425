package secure

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/textfile"
)

// Authority is a minimal certificate authority for a cluster. Use it if you have no CA of your own.
type Authority struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// Pair is a PEM-encoded certificate and its private key.
type Pair struct{ Cert, Key []byte }

// NewAuthority creates a certificate authority for a cluster. It also returns the Pair from which
// OpenAuthority can load the authority again. Keep Pair.Key secret: anyone who has it can
// impersonate any node or client.
func NewAuthority(cluster string, validFor time.Duration) (*Authority, Pair, error) {
	subject := pkix.Name{CommonName: "authority of " + cluster, Organization: []string{cluster}}
	c := &x509.Certificate{
		Subject:               subject,
		IsCA:                  true,
		BasicConstraintsValid: true,
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	a := &Authority{}
	p, err := a.sign(c, validFor)
	if err != nil {
		return nil, Pair{}, err
	}
	a, err = OpenAuthority(p)
	return a, p, err
}

// OpenAuthority loads an authority that NewAuthority created.
func OpenAuthority(p Pair) (*Authority, error) {
	certPEM, err := textfile.Normalize(p.Cert)
	if err != nil {
		return nil, fmt.Errorf("secure: reading the authority's certificate: %w", err)
	}
	keyPEM, err := textfile.Normalize(p.Key)
	if err != nil {
		return nil, fmt.Errorf("secure: reading the authority's key: %w", err)
	}
	pair, err := tls.X509KeyPair(certPEM, keyPEM)
	if err != nil {
		return nil, fmt.Errorf("secure: reading the authority: %w", err)
	}
	key, ok := pair.PrivateKey.(*ecdsa.PrivateKey)
	if !ok || !pair.Leaf.IsCA {
		return nil, errors.New("secure: expected an authority with an ECDSA key, as this program makes it")
	}
	return &Authority{cert: pair.Leaf, key: key}, nil
}

// Node issues a node certificate. The argument hosts lists the DNS names and IP addresses that
// clients use to reach the node.
func (a *Authority) Node(id string, hosts []string, validFor time.Duration) (Pair, error) {
	return a.sign(a.nodeLeaf(id, hosts), validFor)
}

// JoiningNode is like Node, but the certificate also allows the node to add itself to the cluster,
// even if the cluster's members do not set node.Options.AllowJoin.
func (a *Authority) JoiningNode(id string, hosts []string, validFor time.Duration) (Pair, error) {
	c := a.nodeLeaf(id, hosts)
	c.Subject.OrganizationalUnit = []string{joinUnit}
	return a.sign(c, validFor)
}

func (a *Authority) nodeLeaf(id string, hosts []string) *x509.Certificate {
	c := a.leaf(id)
	c.ExtKeyUsage = append(c.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	for _, h := range hosts {
		if ip := net.ParseIP(h); ip != nil {
			c.IPAddresses = append(c.IPAddresses, ip)
		} else {
			c.DNSNames = append(c.DNSNames, h)
		}
	}
	return c
}

// Client issues a client certificate whose common name is the given user name.
func (a *Authority) Client(name string, validFor time.Duration) (Pair, error) {
	return a.sign(a.leaf(name), validFor)
}

func (a *Authority) leaf(name string) *x509.Certificate {
	return &x509.Certificate{Subject: pkix.Name{CommonName: name, Organization: a.cert.Subject.Organization},
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
}

// sign completes and signs a certificate. If the authority has no certificate yet, the result is
// self-signed.
func (a *Authority) sign(c *x509.Certificate, validFor time.Duration) (Pair, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return Pair{}, err
	}
	if c.SerialNumber, err = rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127)); err != nil {
		return Pair{}, err
	}
	c.NotBefore = time.Now().Add(-time.Hour) // allow for clock skew
	c.NotAfter = time.Now().Add(validFor)
	parent, signer := a.cert, a.key
	if parent == nil {
		parent, signer = c, key
	} else if c.NotAfter.After(parent.NotAfter) {
		return Pair{}, fmt.Errorf("secure: the authority expires on %s, before the certificate would: "+
			"choose a shorter validity, or create a new authority",
			parent.NotAfter.UTC().Format(time.DateOnly))
	}
	der, err := x509.CreateCertificate(rand.Reader, c, parent, &key.PublicKey, signer)
	if err != nil {
		return Pair{}, err
	}
	return encodePair(der, key)
}

func encodePair(der []byte, key *ecdsa.PrivateKey) (Pair, error) {
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return Pair{}, err
	}
	return Pair{
		Cert: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		Key:  pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}),
	}, nil
}
