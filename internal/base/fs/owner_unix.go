//go:build unix

package fs

import (
	"os"
	"syscall"
)

// SameOwner sets a file's owner to that of another file or directory.
func SameOwner(name, as string) error {
	info, err := os.Stat(as)
	if err != nil {
		return err
	}
	if at, ok := info.Sys().(*syscall.Stat_t); ok && int(at.Uid) != os.Geteuid() {
		return os.Lchown(name, int(at.Uid), -1)
	}
	return nil
}
