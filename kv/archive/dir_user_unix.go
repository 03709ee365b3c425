//go:build unix

package archive

import (
	"os"
	"syscall"
)

func userOf(info os.FileInfo) (uid, gid int) {
	stat := info.Sys().(*syscall.Stat_t)
	return int(stat.Uid), int(stat.Gid)
}
