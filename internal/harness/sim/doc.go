// Package sim runs a whole cluster and its clients on one goroutine, in virtual time, and checks
// the laws (invariants) of docs/internals/safety.md after each step. All random choices come from one seed:
// the same seed produces the same run, event by event, with or without the race detector.
//
// Each cluster has two groups, a key-value store and a log. The nodes run production code, with
// all its loops. The simulator replaces what surrounds them:
//
//   - the disk (internal/base/disk) can lose power, fail, fill up, and lose or damage data;
//   - the network (node/transport, with manual delivery) can delay, lose, repeat and hold frames;
//   - the clocks run at different speeds and can jump;
//   - the clients retry by the same code as package client (internal/api/rpc/retry).
//
// The command is internal/harness/sim/cmd/sim. docs/internals/simulator.md says how to use it, and
// docs/internals/testing.md how to add a fault or a check.
//
// # A run
//
// [Draw] makes a [Plan] from a seed: the nodes, the clients, and what goes wrong. [Run] carries
// it out in a [World]:
//
//  1. The nodes form a cluster. In most plans nothing goes wrong yet.
//  2. Clients read and write while faults are injected, for 3 to 15 s.
//  3. All faults end, and only a random quorum of the nodes that have lost no data runs. It has
//     to elect leaders within ten election timeouts, converge, and commit a write in each group
//     within ten more. Nodes outside the quorum whose disks are full stay full and keep running.
//  4. In some plans the other nodes return with full disks, too. The groups have to serve writes
//     until the full nodes have fallen behind, and after that (full_minority.go).
//  5. All disks get space, all nodes that have lost no data run, and step 3 is required of all.
//     In some plans with streams, the store's remaining original members are then replaced.
//  6. Leadership has to move to the preferred voters. After that leaders and terms may not
//     change.
//  7. The logs and states of the nodes are compared, and package check checks what the clients
//     saw, in every plan.
//  8. In some plans with streams, all messages expire or are deleted, and the logs have to be
//     trimmed. With lagging checkpoints, further writes have to get all earlier entries trimmed.
//
// A plan from [DrawNetwork] replaces steps 2 to 6 with steps on distant and slow links, in which
// every operation has a time limit (network_run.go, network_bounds.go). One from [DrawSlowDisks]
// does the same with slow disks (slow_disks.go).
//
// # Time
//
// A World does one thing at a time: an event that is due, one turn of a loop that has work, or
// the arrival of a frame. The seed decides which loop or frame is next. When nothing can happen,
// time jumps to the next event.
//
// In the middle of a write or a flush other loops may run, as in production. So a vote, a
// truncation or a power cut can happen during a flush. Production code must not hold a lock
// during a flush: the run would end in a deadlock.
//
// # Faults
//
// [FaultProfile] holds the rates of background faults, such as lost frames and slow disks. [FaultKind]
// lists the faults that are scheduled for a certain time. Each plan enables some of both, at its
// own rates.
//
// Some bugs need several rare events in the right order. Some kinds of faults arrange these:
// another node takes over while the leader does not hear of it ([ElectEarly]), a leader loses its
// leadership and wins it back ([Reelect], [Overwrite]), or nodes are upgraded one by one while the
// entry format is raised ([RaiseFormat]). The changes of leadership need every message in time,
// so half of the plans with them have no other faults.
//
// Faults that destroy data, such as bit rot or an empty disk, hit a minority only: every
// configuration that can decide something keeps a quorum of nodes that have lost nothing. So an
// acknowledged write that is lost is always a bug. A node that has lost data runs on until it
// next goes down. It is started once more, to see whether it notices the damage, and then stays
// down. A node with an empty disk comes back, and the others must refuse it.
//
// # Laws
//
// The laws of docs/internals/safety.md are checked after each turn of a loop (laws.go, watch.go, members.go,
// reads.go), and at the end against the clients' history (package check). A run also fails when
//
//   - a leader stays leader although it hears from no quorum or commits nothing;
//   - a replica stops or a node does not start, and no fault explains it;
//   - a node does not notice damage to the durable part of its log;
//   - a request is allowed by permissions older than the data it reads or changes, or denied by
//     stale ones (admission.go), or a quota is exceeded or miscounted (quotas.go);
//   - the lease clock counts time in which nothing could commit (leases_clock.go);
//   - a replica's streams differ from a model, or it loses a retained message (streams_checks.go);
//   - a log is trimmed past its engine's durable state or its newest snapshot, or a lagging engine is flushed
//     without need, or its checkpoints come too early or too late (held.go);
//   - a pack of puts differs from those puts alone, or is committed below its entry format (packs.go);
//   - the entry format is raised without a reason (formats.go);
//   - a topic index does not find exactly what is committed (topics.go);
//   - production code panics.
//
// # Coverage
//
// [Reached] counts the rare situations that runs got into, such as a crash while a snapshot is
// installed, and the faults that were injected. In [EnoughRuns] runs or more, each of them has to
// occur. Otherwise the simulator no longer covers what it was made for.
//
// # Other tools
//
// [Shrink] makes a failing plan smaller. A [Trace] shows a run as text or as a picture. [Cluster]
// is the layer below World, without clients and faults. A [Scenario] is a fixed workload on it,
// whose tests cut the power at one I/O after the other.
//
// Nothing here starts a goroutine. A World belongs to one goroutine; several may run at the same
// time.
package sim
