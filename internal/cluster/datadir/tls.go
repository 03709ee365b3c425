package datadir

import (
	"errors"
	"fmt"
	"path"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/listen"
)

// tlsFile marks a directory that has run with TLS. Only its presence counts.
const tlsFile = "TLS"

// revokedFile is written by package secure. It is the only trace that TLS left in a directory of release 0.11.
const revokedFile = "REVOKED"

// MarkTLS records durably that the node runs with TLS. REQUIRES: dir is locked.
func MarkTLS(fsys fs.FS, dir string) error {
	name := path.Join(dir, tlsFile)
	if _, err := fsys.Stat(name); err == nil {
		return nil
	}
	if err := fs.WriteFileAtomic(fsys, dir, name, nil); err != nil {
		return fmt.Errorf("node: recording in %s that the node runs with TLS: %w", dir, err)
	}
	return nil
}

// CheckNeverTLS fails for a directory that has run with TLS. Without TLS, its node would serve the data to all users of
// its machine, and to whoever reaches loopback through a proxy.
func CheckNeverTLS(fsys fs.FS, dir string) error {
	names, err := fsys.List(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("node: listing %s: %w", dir, err)
	}
	for _, name := range names {
		if name == tlsFile || name == revokedFile {
			return fmt.Errorf("node: %s has run with TLS, as its file %s shows, but %w: "+
				"give it its certificates, or its secret (%s); or, to serve its data without TLS, set %s; nothing was changed",
				dir, name, listen.ErrUnprotected, listen.SecretSettings, listen.InsecureSettings)
		}
	}
	return nil
}
