package process

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/loop"
	"github.com/ledgerkv/ledgerkv/internal/node/roster"
	"github.com/ledgerkv/ledgerkv/internal/node/runs"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Process is what all parts of one run of a node share: its options, its identity, its time and its lifetime.
// It refers to none of those parts. Any goroutine may use it.
type Process struct {
	// Opts has the defaults filled in, and never changes.
	Opts config.Options
	// Boot is a random number that names this run.
	Boot uint64
	// ClusterHash and directory identify the node's files, as in the node file. They never change.
	ClusterHash [16]byte
	directory   model.UUID

	Self  Self
	Fence fence
	// directoryLost is why the directory counts as gone, or nil.
	directoryLost atomic.Pointer[error]
	Roster        *roster.Roster
	// Runs detects that the directory was rolled back.
	Runs runs.Log

	Ticker *loop.Ticker
	// ticks counts the ticks since admission.
	ticks atomic.Uint64
	// Watchdog watches the loops and the hooks. Under Options.Manual it is not started.
	Watchdog loop.Watchdog
	// FlushLog waits, for a limited time, until the handler of Options.Logger has every line.
	FlushLog func()

	// loops are those that every node has. linkLoops come and go with the peers.
	loops     []*loop.Loop
	linkLoops atomic.Pointer[[]*loop.Loop]
	// Woken is how many loops have been woken and have not turned since, for a harness.
	Woken atomic.Int64
	// Started is set before the first loop gets its goroutine.
	Started bool

	// closeBegun is set when Close is called. An OpenGroup that is under way sees it and fails soon, because
	// Close waits for it.
	closeBegun atomic.Bool
	// Stop is closed to end the loops, and Stopped waits for their goroutines.
	Stop    chan struct{}
	Stopped sync.WaitGroup
}

// New begins a run. known has the directories that the node file records, by node.
func New(
	opts config.Options, cluster [16]byte, directory model.UUID, known map[raft.NodeID]model.UUID, boot uint64,
	flushLog func(),
) *Process {
	n := &Process{Opts: opts, Boot: boot, ClusterHash: cluster, directory: directory, FlushLog: flushLog,
		Roster: roster.New(known), Ticker: newTicker(&opts), Stop: make(chan struct{})}
	n.Self.name = opts.ID
	n.linkLoops.Store(new([]*loop.Loop))
	n.Watchdog.Log = opts.Logger
	n.Opts.Hooks = watchHooks(n, opts.Hooks)
	return n
}

// ID returns the ID under which the node is a member of its groups. It differs from Options.ID once the node has
// rejoined with a new directory.
func (n *Process) ID() raft.NodeID { return *n.Self.ID.Load() }

// Directory returns the UUID of the node's directory.
func (n *Process) Directory() model.UUID { return n.directory }

// Format returns the highest entry format that the node supports.
func (n *Process) Format() uint32 { return n.Opts.Format }

// Space returns the free and total bytes of the device that holds the node's directory. It blocks
// if the device does not respond.
func (n *Process) Space() (free, total uint64, err error) { return n.Opts.FS.Space(n.Opts.Dir) }

// Admitted reports whether the node takes part in its groups.
func (n *Process) Admitted() bool { return n.Self.Admitted() }

// WaitAdmitted blocks until the node takes part in its groups, the node is closed, or ctx is done.
func (n *Process) WaitAdmitted(ctx context.Context) error {
	t := time.NewTicker(n.Opts.TickInterval)
	defer t.Stop()
	for !n.Self.Admitted() {
		select {
		case <-t.C:
		case <-n.Stop:
			return config.ErrClosed
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", config.ErrNotAdmitted, ctx.Err())
		}
	}
	return nil
}

// Timeline returns the Raft term in which the cluster began after its latest restore or recovery, or 0.
func (n *Process) Timeline() raft.Term { return raft.Term(n.Self.Term.Load()) }

// Rehearsal reports whether the cluster was restored or recovered as a rehearsal.
func (n *Process) Rehearsal() bool { return n.Self.ClusterFile().Rehearsal }

// Lineage returns the cluster's ID, followed by those of the clusters that it was restored or recovered from.
func (n *Process) Lineage() []string { return n.Self.ClusterFile().Strings() }

// IsInitialMember reports whether a node is one of the cluster's initial members.
func (n *Process) IsInitialMember(id raft.NodeID) bool {
	return !n.Self.Joined() && slices.ContainsFunc(n.Opts.Peers, func(p model.Peer) bool { return p.ID == id })
}

// HasOthers reports whether a configuration has a member besides this node.
func (n *Process) HasOthers(c raft.Configuration) bool {
	return slices.ContainsFunc(c.Members, func(m raft.Member) bool { return m.ID != n.ID() })
}

// AddressOf returns a member's most likely address. A configuration that was never changed has the
// addresses from when the cluster began; this process's options are newer.
func (n *Process) AddressOf(m raft.Member) string {
	if m.Directory == [16]byte{} {
		for _, p := range n.Opts.Peers {
			if p.ID == m.ID && p.Address != "" {
				return p.Address
			}
		}
	}
	return m.Address
}

// GroupDir returns the directory of a group's replica.
func (n *Process) GroupDir(id raft.GroupID) string { return datadir.Replica(n.Opts.Dir, id) }

// CheckGroupCount fails if a node that has held groups can take no other. most is what its limit of open files allows.
func (n *Process) CheckGroupCount(id raft.NodeID, held, most int) error {
	if _, inMemory := n.Opts.FS.(interface{ InMemory() }); inMemory || held < most {
		return nil
	}
	return fmt.Errorf("node %s has %d groups, and the limit of %d open files allows no more: "+
		"drop a group, use streams instead of logs, or raise that limit (ulimit -n, LimitNOFILE=)", id, held,
		fs.MaxFiles())
}

// DirectoryLost returns an error once the running node has noticed that its directory was removed
// or replaced. All replicas on the node then stop. DirectoryLost does not block.
func (n *Process) DirectoryLost() error {
	if err := n.directoryLost.Load(); err != nil {
		return *err
	}
	return nil
}

// Rollbacks returns how many times this process has detected a rollback. In a rollback, the data
// directory loses state that the node had already reported to its peers, for example because the
// disk was reset to an earlier copy. The node then recovers by itself; see Group.Recovering.
func (n *Process) Rollbacks() uint64 { return n.Runs.Count() }

// LoseDirectory records why the directory counts as gone.
func (n *Process) LoseDirectory(reason error) { n.directoryLost.Store(&reason) }
