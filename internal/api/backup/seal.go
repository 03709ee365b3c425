package backup

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"hash"
	"io"
)

// SealBlock is the size of the blocks of a sealed backup.
const SealBlock = 512

// sealed reads a backup that may end with a seal, as the backups that etcd's clients save do. A
// seal is at least one zero, padding to the end of a block, followed by the SHA-256 of everything
// before. Read does not return the seal.
type sealed struct {
	in     io.Reader
	sum    hash.Hash
	length int64
	// seal is the input from the first zero on, or nil if there is no zero.
	seal []byte
	// other is true if the input does not begin like a backup in UTF-8. Its zeros are then not a seal.
	other bool
}

func newSealed(in io.Reader) *sealed { return &sealed{in: in, sum: sha256.New()} }

// Read implements io.Reader.
func (s *sealed) Read(p []byte) (int, error) {
	if s.seal != nil {
		return 0, io.EOF
	}
	n, err := s.in.Read(p)
	zero := bytes.IndexByte(p[:n], 0)
	// In UTF-16, the opening "{" has a zero byte.
	if (n > 0 && s.length == 0 && p[0] != '{') || (zero >= 0 && s.length+int64(zero) < 2) {
		s.other = true
	}
	if s.other || zero < 0 {
		s.length += int64(n)
		_, _ = s.sum.Write(p[:n]) // which never fails
		return n, err
	}
	rest := bytes.Clone(p[zero:n])
	if err == nil {
		var more []byte
		more, err = io.ReadAll(io.LimitReader(s.in, SealBlock+sha256.Size+1))
		rest = append(rest, more...)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, err
	}
	zeros := len(rest) - sha256.Size
	// If this is not a seal, the text parser reports the error.
	if zeros <= 0 || zeros > SealBlock || (s.length+int64(zero+zeros))%SealBlock != 0 {
		s.other, s.in = true, io.MultiReader(bytes.NewReader(rest[n-zero:]), s.in)
		return n, nil
	}
	s.seal = rest
	s.length += int64(zero)
	_, _ = s.sum.Write(p[:zero])
	return zero, io.EOF
}

// check fails if there is a seal and it does not match. REQUIRES: all input was read.
func (s *sealed) check() error {
	if s.seal == nil {
		return nil
	}
	zeros := len(s.seal) - sha256.Size
	_, _ = s.sum.Write(s.seal[:zeros])
	if !bytes.Equal(s.sum.Sum(nil), s.seal[zeros:]) {
		return errors.New("the backup was damaged: the SHA-256 at its end is not that of its content")
	}
	return nil
}

// Seal returns the seal to append to a backup. length is the backup's size, and sum has hashed its
// content.
func Seal(length int64, sum hash.Hash) []byte {
	seal := make([]byte, SealBlock-length%SealBlock)
	_, _ = sum.Write(seal)
	return sum.Sum(seal)
}
