// Package clients tests packages client and kv/coord against real nodes under random faults. It has
// tests only.
//
//	go test ./internal/harness/sim/clients                        fixed seeds; -tags long draws new ones
//	go test ./internal/harness/sim/clients -seeds 200 -timeout 0  many
//	go test ./internal/harness/sim/clients -seed 7 -seeds 1 -v    one, with its faults; -logs adds the nodes' logs
//
// A run starts three nodes (kv/kvtest) in the virtual time of testing/synctest.
// Clients write, watch, follow a log, take locks and campaign, while nodes crash, restart, lose
// their peers or run out of disk space, connections stall and break, and the history is compacted.
// Then the faults end, except that one node may stay down, isolated or full, and every client must
// make progress.
//
// What clients saw is compared with the history, which is read from the replicas directly:
//
//   - A write that succeeded is in the history once, where its result says. One that failed with
//     ErrUncertain is there at most once, and any other not at all. A session's write is uncertain
//     only if its context or the session has ended.
//   - A session has ended by the time its keys are deleted, and its keys are deleted after it ends.
//   - A watch or log follower delivers the history in order, without gaps, duplicates or partial
//     revisions. It catches up, or fails with ErrCompacted where that is true.
//   - At most one live session holds a lock or leads an election. Tokens rise, a fenced write succeeds
//     only for the holder, and every waiter gets its turn.
//   - Every snapshot of a mirror equals the history at its revision, and the changes that it reports
//     add up to it. A mirror that is not stale, or has synced, has the writes that it promises.
//   - The functions passed to coord.WhileLeader never overlap, even when a leader's key is deleted or
//     its lease revoked. Their tokens rise, and their fenced writes commit in that order.
//   - A trimmed entry can't be read on a replica that has caught up, and the next one can.
//   - All machines of package kv/fsm number their entries alike, across snapshots and restarts. A
//     proposal returns its entry's number, and a read sees no stale or changing state.
//
// A second test runs clients of package kv/table under the same faults, while indexes are dropped
// and built. At every revision a ready index must equal its table, and every query must return the
// rows of one recent revision. TestTableLevelsUnderFaults and TestTableLevelsAcrossRestores add readers at
// every level, migrations and restores; see docs/internals/simulator.md.
//
// A third runs kv.Update and kv.Read on embedded stores, clients and a session. Each transaction must
// have read what the store held just before its commit, and is applied exactly once. So transfers
// keep their total, and neither write skew nor a phantom commits.
//
// A fourth imports several revisions per entry, while authentication is enabled and disabled, and
// nodes restart with new history limits and etcd addresses. An import takes consecutive revisions or
// none, and every replica has the states in between. A write without credentials is denied only while
// authentication is enabled, and never succeeds then. Every replica keeps the settings of all members,
// and no leader compacts what one of them keeps. This test has its own flag, -import-seeds.
//
// A fifth gives one member little memory, and fills it. Every node must then refuse growth without an
// effect, and serve reads, deletes and replacing puts, also while any one node is down or isolated and
// after all have crashed. The history is trimmed to fit that member, and the replicas stay equal.
// Growth resumes after a delete, and after the limit is removed.
//
// A sixth has Updates contend for ranges: they add a key after the last one, take the first one, or count
// and insert. The keys must be added and taken in order, each once. Before the faults, such a commit must
// cost at most two log entries.
//
// A seventh deletes a prefix of about kvlimit.MaxDeleteKeys keys through a follower that lags, while the leader
// changes. A delete that succeeds must have removed every key, and one within that limit must be atomic.
//
// An eighth calls kv.Store.WhileLeading on every node; see docs/internals/simulator.md.
//
// The seed decides the faults and the clients' choices, but not the order in which goroutines run.
// To repeat a failure, run its seed with -count 20.
package clients
