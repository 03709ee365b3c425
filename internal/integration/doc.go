// Package integration tests internal packages against kvtest clusters. It has tests only, and each
// file's name begins with the package that it tests. Here they share one binary, and don't make Go
// compile kv and the server again for each package; see docs/internals/testing.md.
package integration
