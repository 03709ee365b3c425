package secure

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/big"
	"os"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/textfile"
)

const (
	// maxCRLBytes limits the file of Options.CRL.
	maxCRLBytes = 16 << 20
	crlBlock    = "X509 CRL"
	// reasonRemoveFromCRL marks an entry of a delta list that lifts a hold (RFC 5280, section 5.3.1).
	reasonRemoveFromCRL = 8
	reasonHold          = 6
)

// revocations is the content of Options.CRL. It is immutable, and nil without that file.
type revocations struct {
	// final and held are sets of revocationOf. final includes those of earlier lists, while a hold ends with its list.
	final, held map[string]bool
	// nextUpdate is the earliest time at which a list is due to be replaced, or zero if none has one.
	nextUpdate time.Time
}

// readRevocations reads Options.CRL, whose lists must be signed by authorities that m knows.
func (o *Options) readRevocations(m *material) (*revocations, error) {
	if o.CRL == "" {
		return nil, nil
	}
	lists, err := readLists(o.CRL)
	if err != nil {
		return nil, fmt.Errorf("secure: reading the revocation list %s: %w", o.CRL, err)
	}
	r := &revocations{final: map[string]bool{}, held: map[string]bool{}}
	known := slices.Concat(m.authorities, m.own)
	for _, list := range lists {
		i := slices.IndexFunc(known, func(a *x509.Certificate) bool { return list.CheckSignatureFrom(a) == nil })
		if i < 0 {
			return nil, fmt.Errorf("secure: the revocation list %s, issued by %q, is not signed by an authority in %s "+
				"that may sign such lists", o.CRL, list.Issuer.CommonName, o.CA)
		}
		for _, entry := range list.RevokedCertificateEntries {
			switch revocation := revocationOf(known[i], entry.SerialNumber); entry.ReasonCode {
			case reasonRemoveFromCRL:
			case reasonHold:
				r.held[revocation] = true
			default:
				r.final[revocation] = true
			}
		}
		if due := list.NextUpdate; !due.IsZero() && (r.nextUpdate.IsZero() || due.Before(r.nextUpdate)) {
			r.nextUpdate = due
		}
	}
	return r, nil
}

func readLists(path string) ([]*x509.RevocationList, error) {
	f, err := fs.OpenFile(path, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxCRLBytes+1))
	if err != nil {
		return nil, err
	}
	if len(data) > maxCRLBytes {
		return nil, fmt.Errorf("expected at most %d MiB", maxCRLBytes>>20)
	}
	return parseLists(data)
}

// parseLists parses one list in DER, or any number of them in PEM.
func parseLists(data []byte) (lists []*x509.RevocationList, err error) {
	normal, notText := textfile.Normalize(data)
	begun := bytes.Count(normal, []byte("-----BEGIN "))
	if begun == 0 {
		list, err := x509.ParseRevocationList(data)
		if err != nil && notText != nil {
			return nil, fmt.Errorf("expected an X.509 version 2 CRL in PEM or DER: as DER: %w; as PEM: %w", err, notText)
		}
		if err != nil {
			return nil, fmt.Errorf("expected an X.509 version 2 CRL in PEM or DER: %w", err)
		}
		return append(lists, list), nil
	}
	for block, rest := pem.Decode(normal); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != crlBlock {
			return nil, fmt.Errorf("expected PEM blocks of the type %q, found %q", crlBlock, block.Type)
		}
		list, err := x509.ParseRevocationList(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("expected an X.509 version 2 CRL: %w", err)
		}
		lists = append(lists, list)
	}
	if len(lists) < begun {
		return nil, fmt.Errorf("only %d of %d lists are complete", len(lists), begun)
	}
	return lists, nil
}

// check fails if a certificate of the chain is revoked, or an authority above it that m knows.
func (r *revocations) check(m *material, chain []*x509.Certificate) error {
	if r == nil {
		return nil
	}
	known := slices.Concat(m.authorities, m.own)
	issuers := slices.Concat(known, chain)
	chain = slices.Clone(chain)
	for i := 0; i < len(chain); i++ {
		c := chain[i]
		for k, issuer := range issuers {
			if !bytes.Equal(c.RawIssuer, issuer.RawSubject) {
				continue
			}
			revocation := revocationOf(issuer, c.SerialNumber)
			if (r.final[revocation] || r.held[revocation]) && c.CheckSignatureFrom(issuer) == nil {
				return fmt.Errorf("the certificate of %q with the serial number %X is revoked",
					c.Subject.CommonName, c.SerialNumber)
			}
			if k < len(known) && !slices.Contains(chain, issuer) && c.CheckSignatureFrom(issuer) == nil {
				chain = append(chain, issuer)
			}
		}
	}
	return nil
}

// lacksSecretOf reports whether a secret was removed since an earlier content of the files.
func (m *material) lacksSecretOf(earlier *material) bool {
	return slices.ContainsFunc(earlier.authorities, func(a *x509.Certificate) bool {
		// Each derivation signs the authority anew, so only its key stays the same.
		key := a.RawSubjectPublicKeyInfo
		hasKey := func(b *x509.Certificate) bool { return bytes.Equal(b.RawSubjectPublicKeyInfo, key) }
		return isFromSecret(a) && !slices.ContainsFunc(m.authorities, hasKey)
	})
}

// recheck fails if a chain that an earlier content of the files has verified depends on a secret that m lacks.
// That secret may have leaked, so its removal revokes its certificates.
func (m *material) recheck(earlier *material, chain []*x509.Certificate) error {
	if len(chain) == 0 || !m.lacksSecretOf(earlier) {
		return nil
	}
	return m.verify(chain, x509.ExtKeyUsageAny)
}

// refuseRevoked makes a handshake with config, which comes from m, fail for a revoked certificate. If c is not nil,
// it is the handshake's connection, which is then closed when its certificate is revoked later.
func (i *Identity) refuseRevoked(m *material, config *tls.Config, c *Conn) {
	if i.opts.CRL == "" && i.opts.SecretFile == "" {
		return
	}
	if c != nil {
		c.watcher.Store(i)
	}
	verify := config.VerifyConnection
	config.VerifyConnection = func(s tls.ConnectionState) error {
		if verify != nil {
			if err := verify(s); err != nil {
				return err
			}
		}
		return i.admit(m, c, s.PeerCertificates)
	}
}

// admit checks a chain and starts to watch c in one step, so that no change of the files is missed in between.
func (i *Identity) admit(m *material, c *Conn, chain []*x509.Certificate) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	if err := i.now.recheck(m, chain); err != nil { // The other side decides how long a handshake takes.
		return err
	}
	if err := i.revoked.check(i.now, chain); err != nil || c == nil || len(chain) == 0 {
		return err
	}
	if c.raw.closing.Load() {
		return errors.New("the connection is closed")
	}
	(*i.watched)[c] = chain
	if i.poll == nil {
		i.poll = time.AfterFunc(reloadInterval, i.pollFiles)
	}
	return nil
}

// forget stops watching a connection that is being closed.
func (i *Identity) forget(c *Conn) {
	i.mu.Lock()
	defer i.mu.Unlock()
	delete(*i.watched, c)
	if len(*i.watched) == 0 && i.poll != nil {
		i.poll.Stop()
		i.poll = nil
	}
}

// connections maps each connection to the certificates of its other side.
type connections map[*Conn][]*x509.Certificate

// pollFiles looks for changed files for as long as connections are watched, even if no new one arrives.
func (i *Identity) pollFiles() {
	i.current()
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.poll != nil {
		i.poll.Reset(reloadInterval)
	}
}

// closeRevoked closes the connections whose certificates the list revokes, or whose secret was removed since an
// earlier content of the files. It closes them below TLS, which does not block. Their owners see an error, and
// call Close.
func (i *Identity) closeRevoked(earlier *material) {
	i.mu.Lock()
	watched := maps.Clone(*i.watched)
	m, r := i.now, i.revoked
	i.mu.Unlock()
	for c, chain := range watched {
		if r.check(m, chain) != nil || m.recheck(earlier, chain) != nil {
			_ = c.raw.Close() // Its owner may have closed it meanwhile.
		}
	}
}

// ParseIssued returns the first certificate of a PEM file, whose SerialNumber you can pass to [Authority.Revoke]. It
// fails if revoking that number would have no effect: for a certificate of another authority, or the authority's own.
func (a *Authority) ParseIssued(file []byte) (*x509.Certificate, error) {
	file, err := textfile.Normalize(file)
	if err != nil {
		return nil, fmt.Errorf("secure: %w", err)
	}
	for block, rest := pem.Decode(file); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		switch {
		case err != nil:
			return nil, fmt.Errorf("secure: %w", err)
		case cert.Equal(a.cert):
			return nil, errors.New("secure: this is the authority itself, which can only be replaced")
		case cert.CheckSignatureFrom(a.cert) != nil:
			return nil, errors.New("secure: the certificate was not issued by this authority")
		}
		return cert, nil
	}
	return nil, errors.New("secure: expected a certificate in PEM, found none")
}

// Revoke returns a certificate revocation list in PEM, for Options.CRL. The new list revokes the
// certificates with the given serial numbers, and keeps all entries of the previous list. The
// argument "previous" must be empty, or hold exactly one list signed by this authority. The new
// list expires when the authority's certificate does. To get a certificate's number, use [Authority.ParseIssued].
func (a *Authority) Revoke(previous []byte, serials ...*big.Int) ([]byte, error) {
	now := time.Now()
	next := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: now.Add(-time.Hour), NextUpdate: a.cert.NotAfter}
	if len(previous) > 0 {
		lists, err := parseLists(previous)
		if err != nil {
			return nil, fmt.Errorf("secure: the previous revocation list: %w", err)
		}
		if len(lists) != 1 || lists[0].CheckSignatureFrom(a.cert) != nil {
			return nil, errors.New("secure: expected the previous revocation list to be one list of this authority")
		}
		next.RevokedCertificateEntries = lists[0].RevokedCertificateEntries
		if lists[0].Number != nil {
			next.Number.Add(next.Number, lists[0].Number)
		}
	}
	for _, serial := range serials {
		listed := func(e x509.RevocationListEntry) bool { return e.SerialNumber.Cmp(serial) == 0 }
		if !slices.ContainsFunc(next.RevokedCertificateEntries, listed) {
			entry := x509.RevocationListEntry{SerialNumber: serial, RevocationTime: now}
			next.RevokedCertificateEntries = append(next.RevokedCertificateEntries, entry)
		}
	}
	der, err := x509.CreateRevocationList(rand.Reader, next, a.cert, a.key)
	if err != nil {
		return nil, fmt.Errorf("secure: signing the revocation list: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: crlBlock, Bytes: der}), nil
}
