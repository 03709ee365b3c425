package tlsconn

import (
	"bytes"
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"regexp"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/reload"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/textfile"
)

// identity is what one side presents and trusts. Both parts may be missing.
type identity struct {
	own         []tls.Certificate
	authorities *x509.CertPool
}

// certificates are the identities of a process in its two roles.
type certificates struct{ server, client identity }

// parseCertificates reads the certificate, the key and the authorities of the server, and then those
// of the client.
func parseCertificates(files []reload.File) (*certificates, error) {
	server, err := parseIdentity(files[0], files[1], files[2])
	if err != nil {
		return nil, err
	}
	client, err := parseIdentity(files[3], files[4], files[5])
	return &certificates{server, client}, err
}

var comment = regexp.MustCompile(`^\s*#`)

func parseIdentity(cert, key, authorities reload.File) (id identity, err error) {
	for _, f := range []*reload.File{&cert, &key, &authorities} {
		text, err := textfile.Decode(string(f.Content), comment)
		if err != nil {
			return id, fmt.Errorf("expected PEM in %s, %w", f.Path, err)
		}
		f.Content = []byte(text)
	}
	if cert.Path != "" {
		pair, err := tls.X509KeyPair(cert.Content, key.Content)
		if err != nil {
			return id, fmt.Errorf("expected a PEM certificate in %s and its unencrypted key in %s: %w",
				cert.Path, key.Path, err)
		}
		if end := pair.Leaf.NotAfter; time.Now().After(end) {
			return id, fmt.Errorf("the certificate in %s expired on %s", cert.Path, end.Format(time.DateOnly))
		}
		id.own = []tls.Certificate{pair}
	}
	if authorities.Path != "" {
		id.authorities = x509.NewCertPool()
		if !id.authorities.AppendCertsFromPEM(authorities.Content) {
			return id, fmt.Errorf("expected PEM certificates in %s, found none", authorities.Path)
		}
	}
	return id, cmp.Or(checkComplete(cert), checkComplete(authorities))
}

// checkComplete refuses a file with a truncated PEM block, which the standard library would skip.
func checkComplete(f reload.File) error {
	begin := []byte("-----BEGIN ")
	var begun, whole int
	for line := range bytes.Lines(f.Content) {
		if bytes.HasPrefix(line, begin) || bytes.HasPrefix(begin, line) {
			begun++
		}
	}
	for block, rest := pem.Decode(f.Content); block != nil; block, rest = pem.Decode(rest) {
		whole++
	}
	if whole < begun {
		return fmt.Errorf("only %d of %d certificates in %s are complete; copy the file again", whole, begun, f.Path)
	}
	return nil
}

// selfSigned returns the certificate of RocketMQ's test mode, which no client can verify.
var selfSigned = sync.OnceValues(func() ([]tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: "self-signed"},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(10, 0, 0),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	return []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}, err
})
