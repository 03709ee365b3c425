// Package hosttest has the helpers that the tests of kv.Host and kv.Store share. Those tests are in the folders of
// kv/internal/tests. A helper that only one folder uses stays there.
package hosttest
