//go:build darwin || freebsd

package fs

import "syscall"

func space(dir string) (free, total uint64, err error) {
	var s syscall.Statfs_t
	if err := syscall.Statfs(dir, &s); err != nil {
		return 0, 0, err
	}
	available := uint64(max(0, int64(s.Bavail))) // negative on FreeBSD if root has used its reserved blocks
	return available * uint64(s.Bsize), (uint64(s.Blocks) - uint64(s.Bfree) + available) * uint64(s.Bsize), nil
}
