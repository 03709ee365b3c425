package backup

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
)

// A file with a checksum has versionMember first and checksumMember last. Either one makes the
// checksum mandatory, so that damage to the other can't turn the file into one without a checksum.
const (
	versionMember  = "ledgerkv_backup"
	checksumMember = "sha256"
	version        = "2"
)

// ErrChecksum means that a backup does not match its checksum, or has lost it.
var ErrChecksum = errors.New("the backup was damaged or edited")

// textSum is the SHA-256 of text in UTF-8 without its line ends, which shells and editors convert.
// JSON allows them only between tokens.
type textSum struct{ sum hash.Hash }

func newTextSum() textSum { return textSum{sha256.New()} }

// Write implements io.Writer. It never fails.
func (s textSum) Write(p []byte) (int, error) {
	for line := range bytes.SplitSeq(p, []byte{'\n'}) {
		for part := range bytes.SplitSeq(line, []byte{'\r'}) {
			_, _ = s.sum.Write(part)
		}
	}
	return len(p), nil
}

// String returns the checksum of the text so far, in hex.
func (s textSum) String() string { return hex.EncodeToString(s.sum.Sum(nil)) }

// checksums are what a reader has found out about the checksum of a file.
type checksums struct {
	// announced is set if the file has versionMember.
	announced bool
	// stored is the value of checksumMember, and computed that of the text before it. computed is
	// empty if the file has no such member.
	stored, computed string
	// last is the name of the file's last member.
	last string
}

func (c *checksums) check() error {
	switch {
	case c.computed == "" && !c.announced:
		return nil
	case c.computed == "" || c.last != checksumMember:
		return fmt.Errorf("%w: expected the checksum %q as its last member, found %q",
			ErrChecksum, checksumMember, c.last)
	case c.stored != c.computed:
		return fmt.Errorf("%w: expected the SHA-256 %.64q, computed %q", ErrChecksum, c.stored, c.computed)
	}
	return nil
}
