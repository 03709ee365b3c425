// Package source lets a table's code read in the same way from a transaction and from a store. It knows keys and
// items, but no table's declaration.
//
// A [Source] is one consistent state: [InTx] for a transaction, and [Snapshot] for a store at the revision of its first
// read. Code that has changed the store outside its source calls [Source.Restart], and reads again. In a transaction,
// that returns an error which repeats the attempt.
//
// A read in a transaction makes the commit conflict with later writes to what it has read, unless it goes through
// [Source.Untracked]. A source for which [MayBeStale] holds may lack completed writes, so what it shows must not be
// remembered for other reads.
//
// [InBatches] runs long work as a series of transactions. [ReadPlan], [ScanAhead] and [ListRows] save a client round
// trips, and [Lend] saves an embedded store calls and allocations. None of the four changes a result.
package source
