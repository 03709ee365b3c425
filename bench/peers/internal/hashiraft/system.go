package hashiraft

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ledgerkv/ledgerkv/bench/peers/internal/table"
	"github.com/ledgerkv/ledgerkv/bench/peers/internal/trio"
	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

// System is hashicorp/raft as a load.System and load.NodeServer.
type System struct {
	// Strict makes gets linearizable in all cases: they wait for the answer to a request that was sent
	// after they arrived.
	Strict bool
	// Bolt keeps the state in bbolt instead of a map. It implies Strict.
	Bolt bool
}

const (
	name = "hashicorp-raft"
	// strictOption and boltOption are trio.Spec.Option for System.Strict and System.Bolt.
	strictOption = "-strict"
	boltOption   = "-bbolt"
)

func (s System) option() string {
	if s.Bolt {
		return boltOption
	}
	if s.Strict {
		return strictOption
	}
	return ""
}

// Info describes the peer.
func (s System) Info() load.Info {
	check := "its check is looser than others': an answer counts to questions that came after its request had left, " +
		"so a read may miss a new leader's write"
	state := "state machine: a Go map that implements BatchingFSM; it has no order, so there are no ranges"
	kinds := []load.Kind{load.Put, load.Get, load.GetLocal, load.Txn, load.Append}
	weaker := []load.Kind{load.GetLocal, load.Get}
	if s.Strict || s.Bolt {
		weaker = []load.Kind{load.GetLocal}
		check = "a round also waits for the answer to a request that left after it began, which the library alone does not"
	}
	if s.Bolt {
		state = "state machine: bbolt v1.5.1, one transaction per batch of entries, not flushed and rebuilt from " +
			"the snapshot and the log at a start; gets copy the value"
		kinds, weaker = []load.Kind{load.Put, load.Get, load.GetLocal, load.Txn}, nil
	}
	return load.Info{
		Name:    name + s.option(),
		Family:  name,
		Variant: s.option() != strictOption,
		Version: "raft v1.8.0, raft-wal v0.4.0",
		Flushes: "the log of a quorum, fsync",
		Durable: true,
		Counts: "calls of fsync on log segments, in the file layer that raft-wal takes " +
			"(term and vote, in its bbolt file, change with elections alone)",
		Settings: []string{
			"MaxAppendEntries 1024 (the most there is; 64 by default) and BatchApplyCh: larger batches under load",
			"log cache of 8,192 entries before raft-wal, as Consul puts one there: followers are served from memory",
			state,
			"linearizable get: VerifyLeader, one round shared by all reads that arrived before it began, " +
				"after a Barrier in a new term",
			check,
			"snapshots and trailing logs by default (8,192 entries, every 2 minutes; 10,240 kept)",
			"log append: an entry that the state machine ignores; the log is not offered for reading",
		},
		Shapes:   []load.Shape{load.ThreeNodes, load.ThreeProcesses, load.OneNode},
		Kinds:    kinds,
		Weaker:   weaker,
		Operable: true,
		Delays:   true,
	}
}

// Start starts a cluster on the data in setup.Dir.
func (s System) Start(ctx context.Context, setup load.Setup) (load.Cluster, error) {
	nodes := 3
	switch setup.Shape {
	case load.ThreeNodes, load.ThreeProcesses:
	case load.OneNode:
		nodes = 1
	default:
		return nil, load.ErrUnsupported
	}
	specs, err := trio.Specs(setup, nodes, 1, s.option())
	if err != nil {
		return nil, err
	}
	c, err := trio.Start(ctx, name+s.option(), open, specs)
	if err != nil {
		return nil, err
	}
	return &cluster{Cluster: c, log: setup.Log}, nil
}

// OpenNode opens a node in a process of its own.
func (System) OpenNode(ctx context.Context, spec string) (load.Node, error) {
	return trio.Serve(ctx, open, spec)
}

type cluster struct {
	*trio.Cluster[*node]
	log bool
}

// Flushes counts the flushes of log segments.
func (c *cluster) Flushes() uint64 { return c.GateFlushes() }

func (c *cluster) Do(ctx context.Context, op *load.Op) (load.Done, error) {
	leader, err := c.Lead(0)
	if op.Kind == load.GetLocal {
		leader, err = c.local(op.Worker)
	}
	if err != nil {
		return load.Done{}, err
	}
	done, err := leader.do(ctx, op)
	if errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrLeadershipLost) ||
		errors.Is(err, raft.ErrRaftShutdown) {
		_, _ = c.Lost(0) // the next operation finds the new leader
	}
	return done, err
}

func (c *cluster) local(worker int) (*node, error) {
	if n, ok := c.Any(worker); ok {
		return n, nil
	}
	return nil, trio.ErrNoLeader
}

// enqueueing limits how long an operation waits for the library to accept it, not how long it takes.
const enqueueing = 5 * time.Second

func (n *node) do(ctx context.Context, op *load.Op) (load.Done, error) {
	switch op.Kind {
	case load.Put:
		return load.Done{Items: 1, Bytes: len(op.Value)}, n.apply(ctx, table.Put(op.Key, op.Value))
	case load.Txn:
		return load.Done{Items: len(op.Keys), Bytes: len(op.Keys) * len(op.Value)},
			n.apply(ctx, table.PutAll(op.Keys, op.Value))
	case load.Append:
		return load.Done{Items: 1, Bytes: len(op.Value)}, n.apply(ctx, append([]byte(nil), op.Value...))
	case load.Get:
		if err := n.reads.confirm(ctx); err != nil {
			return load.Done{}, err
		}
		return n.machine.get(op)
	case load.GetLocal:
		return n.machine.get(op)
	}
	return load.Done{}, load.ErrUnsupported
}

// apply replicates a command, which belongs to the library from then on, and waits until it is
// applied here. The library's wait can't be canceled. So if ctx has a deadline, as in workloads
// that make leaders fail, another goroutine does the waiting.
func (n *node) apply(ctx context.Context, command []byte) error {
	future := n.raft.Apply(command, enqueueing)
	if _, impatient := ctx.Deadline(); !impatient {
		return outcome(future)
	}
	done := make(chan error, 1)
	go func() { done <- outcome(future) }() // ends at the latest when the library is shut down
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func outcome(future raft.ApplyFuture) error {
	if err := future.Error(); err != nil {
		return err
	}
	err, _ := future.Response().(error)
	return err
}
