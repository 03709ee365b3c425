//go:build !linux || !(amd64 || arm64)

package fs

// Mapping is always nil here, so all reads are system calls.
type Mapping struct{}

// Copy copies nothing.
func (m *Mapping) Copy([]byte, int64) bool { return false }

// Close does nothing.
func (m *Mapping) Close() {}
