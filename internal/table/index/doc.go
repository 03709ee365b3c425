// Package index builds, repairs and drops a table's indexes, while programs go on writing. Package rows maintains the
// entries of each write.
//
// A build first records the index in the catalog, so that every later write indexes or marks its row. It then passes
// over the rows in batches, each of which commits together with the build's position. So any program can resume it.
// [Staging] builds several indexes, and lets queries use them together. [Table.Refresh] adds the rows that programs
// without the index have left unindexed.
//
// Each build has a new generation, which is part of its keys. The keys of a generation are deleted only after the
// catalog has dropped it, and every batch checks that its generation is still maintained.
package index
