// Chaos runs a cluster of three real server processes over real disks and sockets, makes processes,
// network and disks fail, and checks the answers that clients received. The cluster has two groups,
// a key-value store and a log.
//
//	go run ./internal/harness/chaos -for 10m
//
// docs/internals/testing.md has the commands, and says how to read a failure and how to add a fault.
//
// # A run
//
// Faults come in storms of 6 to 20 s. A storm has some of the kinds below, up to four faults at a
// time. Then all faults end. Both groups have to acknowledge a write within 30 s, and the next
// storm follows. At the end the command reads everything back, compares the nodes, and checks the
// history.
//
// The seed feeds the random choice of faults. The choice also depends on which nodes run and lead
// at that moment, and the operating system schedules the processes. So a seed produces a similar
// run, not the same one.
//
// Logs and segments are small and snapshots frequent, so that a node that was down for some
// seconds needs a snapshot when it returns.
//
// # Faults
//
//   - kill, kill all: SIGKILL to one node or to all at once. They start again within 6 s.
//   - stop: SIGSTOP to a node, and SIGCONT within 5 s.
//   - one-way cut: one node gets nothing from another. Cut between two: neither gets anything
//     from the other. Cut around one: a node gets nothing from the others, they get nothing from
//     it, or both. Clients still reach all nodes.
//   - delay, narrow: bytes between nodes arrive up to 300 ms late, or at 16 to 512 KiB/s.
//   - reset: the connections between two nodes break.
//   - full disk: the disk of n3, a file system in memory of 256 MiB, has less than 64 KiB left.
//     Mounting it requires root on Linux.
//   - transfer: the leader of a group is asked to transfer its leadership.
//   - slow flush, failed flush: each fsync and fdatasync of a node takes 1 ms to 2 s longer, or
//     fails with EIO. This requires strace. After failed flushes the node is killed and
//     restarted.
//
// Two of three faults that hit one node hit a leader. The report names the faults that are not
// possible on this machine. Lost writes, torn writes and bit rot are left to the simulator
// (internal/harness/sim), which has a disk of its own.
//
// # Checks
//
// Package history checks the answers that clients received. A run also fails when
//
//   - an acknowledged write is missing from the store or the log at the end;
//   - the nodes differ in the state of the store, or in a byte or position of a log entry that
//     all of them hold, or a ledger is damaged;
//   - a process ends or a replica stops by itself, except on a full disk or after failed flushes;
//   - a client gets an error that means damaged data or an unexpected failure of a node.
//
// Some clients use the coordination features. Their keys are not in the history, and these
// properties are checked during the run:
//
//   - Watches: each revision comes whole, once and in order, and is the same for all watchers, in
//     the store's history at the end, and in what the other clients have read and written. No
//     watcher gets a progress report for a revision before that revision's events.
//   - Leases: a lease lives for its TTL, counted from before the last call that renewed it. Without
//     a renewal it never gets more time. It ends within its TTL plus 1 s; only time between writes
//     that one leader has committed without a stall counts for that, see leaseClock.
//   - Locks: tokens rise, no client gets the lock while the session of its holder lives, and no
//     older token is written over a newer one.
//   - Sessions: each write happens once, though some are sent again and some arrive late.
//
// # Failover times
//
// The report has the time from each fault that hit a leader to the first acknowledgement of a write
// that began after the fault. Clients notice a killed leader at once, as its connections break. A
// leader that was stopped or cut off is noticed only by its silence. The times are better on an
// idle machine than on a busy one.
//
// # Packages
//
// Package process runs the servers, package proxy is the network between them, and package
// history records and checks what the clients saw. The clients, the faults and the run itself are
// in package campaign. The command in the directory deploy is the deployment drill.
package main
