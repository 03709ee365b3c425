package secure

import (
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

// revokedFile has one revocation per line, as revocationOf writes it.
const revokedFile = "REVOKED"

// maxRemembered limits the revocations that outlive their list.
const maxRemembered = 1 << 20

// revocationOf identifies a certificate. Authorities may share a name and serial numbers, but not a key.
func revocationOf(issuer *x509.Certificate, serial *big.Int) string {
	key := sha256.Sum256(issuer.RawSubjectPublicKeyInfo)
	return fmt.Sprintf("%x %x", key[:16], serial)
}

// RememberRevocations makes revocations final across restarts. It applies those in the file REVOKED of the
// directory dir, and from then on adds each one from Options.CRL to that file. A node calls it with its data
// directory. It fails if the file can't be read; a failed write is retried, and reported by [Identity.Warnings].
// It does nothing for a nil Identity or without Options.CRL.
func (i *Identity) RememberRevocations(dir string) error {
	if i == nil || i.opts.CRL == "" {
		return nil
	}
	i.updating.Lock()
	defer i.updating.Unlock()
	name := filepath.Join(dir, revokedFile)
	saved, err := readRevoked(name)
	if err != nil {
		return fmt.Errorf("secure: reading %s: %w; copy it from another node, or remove it", name, err)
	}
	i.savedIn = fs.Resolve(nil, dir)
	i.saved = len(saved)
	next := *i.revoked
	maps.Copy(saved, next.final)
	next.final = saved
	err = i.save(&next)
	i.mu.Lock()
	i.revoked = &next
	i.crlFailure = errors.Join(i.crlFailure, err)
	i.mu.Unlock()
	i.closeRevoked(i.now) // Only the holder of updating changes now.
	return nil
}

func readRevoked(name string) (map[string]bool, error) {
	text, err := fs.ReadFile(fs.OS, name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	all := map[string]bool{}
	for line := range strings.Lines(string(text)) {
		var key []byte
		if _, err := fmt.Sscanf(line, "%x %x\n", &key, new(big.Int)); err != nil {
			return nil, fmt.Errorf("expected two hexadecimal numbers, found %.80q", line)
		}
		all[strings.TrimSpace(line)] = true
	}
	return all, nil
}

// keep adds the final revocations of an earlier list to a new one.
func (r *revocations) keep(earlier *revocations) error {
	for revocation := range earlier.final {
		if len(r.final) >= maxRemembered {
			return fmt.Errorf("secure: more than %d certificates are revoked; replace the authority, "+
				"and remove the file %s from the stopped node", maxRemembered, revokedFile)
		}
		r.final[revocation] = true
	}
	return nil
}

// save updates revokedFile if there are new revocations. REQUIRES: updating.
func (i *Identity) save(r *revocations) error {
	if i.savedIn == "" || len(r.final) == i.saved {
		return nil
	}
	text := strings.Join(slices.Sorted(maps.Keys(r.final)), "\n") + "\n"
	if err := fs.WriteFileAtomic(fs.OS, i.savedIn, filepath.Join(i.savedIn, revokedFile), []byte(text)); err != nil {
		return fmt.Errorf("secure: the new revocations apply, but are not recorded for a restart: %w", err)
	}
	i.saved = len(r.final)
	return nil
}
