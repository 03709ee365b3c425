//go:build !linux || !(amd64 || arm64)

package fs

// DropCache implements File. It does nothing here.
func (o *osFile) DropCache() {}
