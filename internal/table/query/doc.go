// Package query reads rows as the program is to see them: migrated, decoded, and without those that have expired.
//
// [Table.Get] and [Table.GetOn] read one row. A [Selection] describes many, and never changes. [Selection.Run] reads
// them from one source, and so at one revision, in three stages:
//
//  1. A view has the range of stored keys. It also has the entries that the store lacks, which it computes for
//     unindexed and unmigrated rows.
//  2. A viewScan merges the stored keys with those entries.
//  3. A queryRun reads and decodes the rows, and checks each against the entry that led to it.
//
// The reads are requests, or on a local replica those of a localRun. That needs one call of the store for a usual query,
// skips the first stage while a plan holds, and reuses its memory. A [Match] is therefore valid only until the run
// continues.
package query
