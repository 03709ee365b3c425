//go:build !unix

package archive

import "os"

// userOf returns what os.Geteuid and os.Getegid do where users have no numbers.
func userOf(os.FileInfo) (uid, gid int) { return -1, -1 }
