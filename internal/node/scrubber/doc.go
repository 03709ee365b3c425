// Package scrubber slowly rereads the files that a restart depends on, so that damage is found while other replicas
// still have the data.
//
// The [Scrubber] is one loop. It reads the files of each [Scope] in passes, at a limited rate, and a [Check] reads the
// next piece of a pass. The passes belong to the loop. The table of damaged places has a lock, because any goroutine
// whose read finds damage notes it there.
//
// Invariants:
//
//   - The scrubber itself repairs nothing and stops no replica.
//   - A damaged place is reported once in each pass. It counts until it is repaired, or a whole pass has not found it.
//
// The package knows no file format. [Files] supplies the checks, and receives the reports.
package scrubber
