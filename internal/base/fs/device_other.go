//go:build !linux

package fs

// typeOf returns "unknown": the type of a directory's file system is determined only on Linux.
func typeOf(string) string { return "unknown" }
