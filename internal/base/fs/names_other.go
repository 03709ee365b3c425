//go:build !windows

package fs

import "os"

func openFile(name string, flag int) (*os.File, error) { return os.OpenFile(name, flag, 0o600) }

func openDir(name string) (*os.File, error) { return os.Open(name) }

func rename(from, to string) error { return os.Rename(from, to) }
