// Package fstest is the conformance suite for implementations of fs.FS. Both the operating system's
// file system and the crash simulator (internal/base/disk) run it, so that tests over one
// also hold for the other.
package fstest
