//go:build !unix

package fs

// SameOwner does nothing here: files belong to the users that may write to their directory.
func SameOwner(string, string) error { return nil }
