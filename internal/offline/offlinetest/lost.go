package offlinetest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

var (
	names    = []node.NodeID{"n1", "n2", "n3"}
	groupIDs = map[string]node.GroupID{"kv": 1, "log": 2}
)

// GroupDir returns the directory of a group's replica in a node's directory.
func GroupDir(dir, group string) string { return datadir.Replica(dir, groupIDs[group]) }

// Clock follows package time, and so the virtual time of a test.
type Clock struct {
	// Behind is subtracted from the wall time.
	Behind time.Duration
}

// Monotonic implements node.Clock.
func (Clock) Monotonic() raft.Monotonic { return raft.Monotonic(time.Now().UnixNano()) }

// Wall implements node.Clock.
func (c Clock) Wall() int64 { return time.Now().Add(-c.Behind).UnixNano() }

// Options vary a Lost cluster.
type Options struct {
	// Checkpoints makes the machine store checkpoints in place of full snapshots, and trim its log.
	Checkpoints bool
	// Format is node.Options.Format, for the data of an earlier release.
	Format uint32
	// Before is called before each operation on n1's disk, from any goroutine, until the cluster is lost. n1 has
	// flushed at least that many entries of each group.
	Before func(d *disk.Disk, op disk.Op, flushed int)
}

// Lost is a stopped cluster of the nodes n1 to n3, with the machine "kv" and the log "log". Each group has 40 entries
// of 5 KB, and the machine has a snapshot after every 15.
type Lost struct {
	// Disk is the disk of n1. It has n1's directory as "data", and a copy of n2's as "n2". A test may replace it.
	Disk *disk.Disk
	// Bodies are those of each group's entries, and Entries says where each group has them.
	Bodies  []string
	Entries map[string][]node.Proposed

	t       *testing.T
	opts    Options
	network *transport.Network
	flushed atomic.Int32
}

// Run calls test with a lost cluster, in a synctest bubble.
func Run(t *testing.T, test func(t *testing.T, c *Lost)) { RunWith(t, Options{}, test) }

// RunWith is Run with options.
func RunWith(t *testing.T, opts Options, test func(t *testing.T, c *Lost)) {
	synctest.Test(t, func(t *testing.T) {
		c := &Lost{t: t, opts: opts, network: transport.NewNetwork(), Entries: map[string][]node.Proposed{}}
		disks := []*disk.Disk{disk.New(0), disk.New(1), disk.New(2)}
		if opts.Before != nil {
			disks[0].Before = func(op disk.Op) error {
				opts.Before(disks[0], op, int(c.flushed.Load()))
				return nil
			}
		}
		var nodes []*instance.Node
		for i, name := range names {
			nodes = append(nodes, c.open(c.options(name, disks[i])))
		}
		c.fill(nodes)
		for i, name := range names { // so that no election adds an entry
			next := names[(i+1)%len(names)]
			c.network.Cut(name, next)
			c.network.Cut(next, name)
		}
		for _, n := range nodes {
			require.NoError(t, n.Close())
		}
		c.network.HealAll()
		c.Disk = disks[0]
		c.Disk.Before = nil
		Copy(t, disks[1], "data", c.Disk, "n2")
		test(t, c)
	})
}

func (c *Lost) fill(nodes []*instance.Node) {
	for _, n := range nodes {
		require.NoError(c.t, n.WaitAdmitted(c.t.Context()))
	}
	for i := range 40 {
		c.Bodies = append(c.Bodies, strings.Repeat(fmt.Sprintf("%05d", i), 1000))
		for _, group := range []string{"kv", "log"} {
			c.Entries[group] = append(c.Entries[group], c.append(group, c.Bodies[i], nodes...))
		}
		synctest.Wait() // so that the snapshots are taken when they are due, not later
		if nodes[0].Group("kv").Synced() >= c.Entries["kv"][i].Index &&
			nodes[0].Group("log").Synced() >= c.Entries["log"][i].Index {
			c.flushed.Store(int32(i + 1))
		}
	}
	require.NoError(c.t, clock.Sleep(c.t.Context(), time.Second))
}

// append commits an entry on whichever of the nodes leads the group, once one does.
func (c *Lost) append(group, body string, nodes ...*instance.Node) node.Proposed {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	for {
		for _, n := range nodes {
			out, err := n.Group(group).Append(ctx, replica.AppendOptions{}, []byte(body))
			if !errors.As(err, new(*raft.NotLeaderError)) {
				require.NoError(c.t, err)
				return out.Proposed
			}
		}
		require.NoError(c.t, clock.Sleep(ctx, 10*time.Millisecond), "%q has no leader", group)
	}
}

func (c *Lost) options(name node.NodeID, d *disk.Disk) config.Options {
	opts := config.Options{
		Dir: "data", ID: name, FS: d, Transport: c.network.Transport(name), Clock: Clock{},
		Logger: slog.New(slog.DiscardHandler), Format: c.opts.Format,
	}
	for _, peer := range names {
		opts.Peers = append(opts.Peers, node.Peer{ID: peer, Address: "memory:" + string(peer)})
	}
	return opts
}

func (c *Lost) open(opts config.Options) *instance.Node {
	c.t.Helper()
	n, err := instance.Open(opts)
	require.NoError(c.t, err)
	c.t.Cleanup(func() { _ = n.Close() }) // A test that closes it checks the error.
	machine := config.GroupOptions{
		ID: groupIDs["kv"], Name: "kv", SegmentSize: 1 << 16, Factory: Lists{}, ImageEveryEntries: 15,
	}
	if c.opts.Checkpoints {
		machine.Factory = Lists{FS: opts.FS}
		machine.KeepBytes = 1
	}
	for _, g := range []config.GroupOptions{machine, {ID: groupIDs["log"], Name: "log", SegmentSize: 1 << 16}} {
		_, err := n.OpenGroup(g)
		require.NoError(c.t, err)
	}
	return n
}

// NodeOptions returns the options with which n1 has run, for Disk.
func (c *Lost) NodeOptions() config.Options { return c.options("n1", c.Disk) }

// Start runs n1 on Disk until the test ends, with the options as changed by edit.
func (c *Lost) Start(edit ...func(*config.Options)) *instance.Node {
	c.t.Helper()
	opts := c.NodeOptions()
	for _, f := range edit {
		f(&opts)
	}
	return c.open(opts)
}

// Damage flips a bit in the i-th entry of a group, in a node's directory on Disk.
func (c *Lost) Damage(dir, group string, i int) {
	at := int64(c.Entries[group][i].Position)
	name := fmt.Sprintf("%s/ledger-00000001/%016x.seg", GroupDir(dir, group), at>>16)
	require.NoError(c.t, c.Disk.Flip(name, 4096+at&0xffff+100, 1))
}

// Snapshots returns the paths of the machine's snapshots and checkpoints in a node's directory on Disk, oldest first.
func (c *Lost) Snapshots(dir string) (paths []string) {
	snapshots := datadir.Snapshots(GroupDir(dir, "kv"))
	files, err := c.Disk.List(snapshots)
	require.NoError(c.t, err)
	for _, name := range files {
		paths = append(paths, snapshots+"/"+name)
	}
	return paths
}

// Serves starts n1, and checks that it commits entries by itself. Its machine must have the first applied entries,
// and its log those in [from, to) at their positions.
func (c *Lost) Serves(applied, from, to int) *instance.Node {
	c.t.Helper()
	n := c.Start()
	c.append("kv", "new", n)
	c.append("log", "new", n)
	synctest.Wait()
	want := append(c.Bodies[:applied:applied], "new")
	got := Bodies(n.Group("kv").Machine())
	require.True(c.t, slices.Equal(want, got), "the machine has %d entries, expected %d", len(got), len(want))
	for i, e := range c.Entries["log"] {
		rec, err := n.Group("log").Ledger().Record(e.Index)
		has := err == nil && string(rec.Body) == c.Bodies[i] && rec.Position == e.Position
		require.Equal(c.t, from <= i && i < to, has, "entry %d of the log: %v", i, err)
	}
	return n
}
