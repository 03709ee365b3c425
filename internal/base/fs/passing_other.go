//go:build !windows

package fs

// others is empty: this system has no temporary errors of its own.
var others []lack
