//go:build !windows

package fs

import "os"

// OpenFile is os.OpenFile with mode 0600. On every system, the file can be removed or replaced while it is open.
func OpenFile(name string, flag int) (*os.File, error) { return os.OpenFile(name, flag, 0o600) }

func createDir(name string) error { return os.Mkdir(name, 0o700) }

func openDir(name string) (*os.File, error) { return os.Open(name) }

func remove(name string) error { return os.Remove(name) }

func rename(from, to string) error { return os.Rename(from, to) }
