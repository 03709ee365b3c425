// Package turns lets the Updates that contend for keys or ranges on one node take turns, instead of filling the
// log with commits that fail (docs/internals/adr/0009-optimistic-transactions.md).
//
// An Update names itself with a [Ticket]. The node's [Queue] defers a commit whose keys another Update
// is using. The Update then waits in a read, runs its function again, and commits in its turn.
// Nothing here is replicated, and every commit is still validated by its comparisons.
package turns
