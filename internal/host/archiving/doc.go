// Package archiving connects a host to its archive. A [Link] gives each of the host's nodes its continuous backups
// (package archiver) and its restores (package restorer), and tells those what they need to know of the host.
//
// An empty node never forms a cluster beside an archive that holds one, because two clusters would then write to it.
// [Link.PrepareNode] makes it restore the archive, wait or fail instead.
package archiving
