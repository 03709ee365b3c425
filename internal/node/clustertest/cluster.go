package clustertest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Cluster is a set of nodes with goroutines, over disks and a network in memory.
type Cluster struct {
	T       *testing.T
	Network *transport.Network
	Disks   map[raft.NodeID]*disk.Disk
	Nodes   map[raft.NodeID]*instance.Node
	Peers   []model.Peer
	Groups  []config.GroupOptions
	clock   Clock
}

// Clock follows package time. Unlike the system's clock, it has positive readings in a synctest
// bubble, and shares no state with other tests.
type Clock struct{ Began time.Time }

// Monotonic returns a positive reading that follows package time.
func (c Clock) Monotonic() raft.Monotonic {
	return raft.Monotonic(c.Began.UnixNano()).Add(time.Since(c.Began))
}

// Wall returns the time of day.
func (Clock) Wall() int64 { return time.Now().UnixNano() }

// New returns a cluster with the peers n1 to n<size>, none of which runs yet. Each node opens groups when it starts,
// and is closed when the test ends.
func New(t *testing.T, size int, groups ...config.GroupOptions) *Cluster {
	c := &Cluster{T: t, Network: transport.NewNetwork(), Disks: map[raft.NodeID]*disk.Disk{},
		Nodes: map[raft.NodeID]*instance.Node{}, Groups: groups}
	c.clock = Clock{Began: time.Now()}
	for i := range size {
		id := raft.NodeID(fmt.Sprintf("n%d", i+1))
		c.Disks[id] = disk.New(uint64(i))
		c.Peers = append(c.Peers, model.Peer{ID: id, Address: "memory:" + string(id)})
	}
	t.Cleanup(c.Close)
	return c
}

// StoreGroup returns the options of the group "kv", whose machine is a Tally.
func StoreGroup() config.GroupOptions {
	return config.GroupOptions{ID: 1, Name: "kv", Factory: Tallies{}, SegmentSize: 1 << 16}
}

// LogGroup returns the options of the group "log", which has no machine.
func LogGroup() config.GroupOptions {
	return config.GroupOptions{ID: 2, Name: "log", SegmentSize: 1 << 16}
}

// Options returns the options with which Start opens a node.
func (c *Cluster) Options(id raft.NodeID) config.Options {
	return config.Options{Dir: "data", ID: id, Peers: c.Peers, Transport: c.Network.Transport(id), FS: c.Disks[id],
		Clock: c.clock, Logger: slog.New(slog.NewTextHandler(io.Discard, nil))}
}

// Start opens a node and its groups.
func (c *Cluster) Start(id raft.NodeID) *instance.Node {
	c.T.Helper()
	return c.StartWith(c.Options(id))
}

// StartWith is like Start, with other options.
func (c *Cluster) StartWith(opts config.Options) *instance.Node {
	c.T.Helper()
	n, err := instance.Open(opts)
	require.NoError(c.T, err)
	for _, g := range c.Groups {
		_, err := n.OpenGroup(g)
		require.NoError(c.T, err)
	}
	c.Nodes[opts.ID] = n
	return n
}

// StartAll starts each of the peers.
func (c *Cluster) StartAll() {
	c.T.Helper()
	for _, p := range c.Peers {
		c.Start(p.ID)
	}
}

// Stop closes a node, and keeps its disk.
func (c *Cluster) Stop(id raft.NodeID) {
	c.T.Helper()
	require.NoError(c.T, c.Nodes[id].Close())
	delete(c.Nodes, id)
}

// Close closes all nodes.
func (c *Cluster) Close() {
	for _, n := range c.Nodes {
		n.Close()
	}
}

// Context returns a context that ends with the test, or after two minutes.
func Context(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// Leader waits until one of the running nodes leads a group and is ready, and returns its group.
func (c *Cluster) Leader(group string) *replica.Group {
	c.T.Helper()
	ctx := Context(c.T)
	type ready struct {
		g   *replica.Group
		err error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan ready, len(c.Nodes))
	for _, n := range c.Nodes {
		go func(g *replica.Group) {
			s := g.Role()
			for !s.Ready {
				var err error
				if s, err = g.AwaitRole(ctx, s.Seq); err != nil {
					answers <- ready{nil, err}
					return
				}
			}
			answers <- ready{g, nil}
		}(n.Group(group))
	}
	a := <-answers
	require.NoError(c.T, a.err)
	return a.g
}

// Propose retries, on whichever node leads, until an entry is committed, and returns it.
func (c *Cluster) Propose(group, body string) model.Proposed {
	c.T.Helper()
	ctx := Context(c.T)
	for {
		out, err := c.Leader(group).Append(ctx, replica.AppendOptions{}, []byte(body))
		if err == nil {
			return out.Proposed
		}
		require.NoError(c.T, ctx.Err(), "last error: %v", err)
		c.sleep(time.Millisecond) // Virtual time advances only while everything waits.
	}
}

// CaughtUp waits until every running replica of a group has applied what the leader has committed.
func (c *Cluster) CaughtUp(group string) {
	c.T.Helper()
	ctx := Context(c.T)
	index, err := c.Leader(group).Read(ctx)
	for errors.As(err, new(*raft.NotLeaderError)) { // leadership moves
		require.NoError(c.T, ctx.Err())
		c.sleep(time.Millisecond)
		index, err = c.Leader(group).Read(ctx)
	}
	require.NoError(c.T, err)
	for id, n := range c.Nodes {
		require.NoError(c.T, n.Group(group).WaitApplied(ctx, index), "%s at %d of %d", id, n.Group(group).Applied(),
			index)
	}
}

// sleep lets time pass, which in a synctest bubble also lets the nodes come to rest.
func (c *Cluster) sleep(d time.Duration) { require.NoError(c.T, clock.Sleep(c.T.Context(), d)) }
