package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// The formats of this release and of the next.
const (
	thisFormat uint32 = node.HighestFormat
	nextFormat        = thisFormat + 1
)

// startAs starts a node whose program knows formats up to one.
func (c *testCluster) startAs(id raft.NodeID, format uint32) *node.Node {
	c.t.Helper()
	opts := c.options(id)
	opts.Format = format
	return c.startWith(opts)
}

// raise goes on until a group's format is raised, or refused for the sake of so many members: the
// leader may take one that was stopped a moment ago for what it was, and miss one that has just
// been started.
func (c *testCluster) raise(group string, to uint32, behind int) (uint32, error) {
	c.t.Helper()
	ctx := testContext(c.t)
	for {
		got, err := c.leader(group).RaiseFormat(ctx, to)
		var elsewhere *raft.NotLeaderError
		var refused *node.FormatRefusedError
		again := errors.As(err, &elsewhere) || errors.Is(err, raft.ErrConfigurationPending) || errors.Is(err, node.ErrUncertain)
		if errors.As(err, &refused) {
			again = len(refused.Laggards) != behind ||
				slices.ContainsFunc(refused.Laggards, func(l node.Laggard) bool { return l.Knows == 0 })
		}
		if !again || ctx.Err() != nil {
			return got, err
		}
		time.Sleep(time.Millisecond)
	}
}

// A rolling upgrade: the format is unchanged until every member supports the next one and a caller
// requests it. The new format is then permanent.
func TestTheFormatIsRaised(t *testing.T) {
	t.Parallel()
	for _, g := range []node.GroupOptions{storeGroup(), logGroup()} {
		t.Run(g.Name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { testRaisingTheFormat(t, g) })
		})
	}
}

func testRaisingTheFormat(t *testing.T, g node.GroupOptions) {
	c := newTestCluster(t, 3, g)
	for _, p := range c.peers {
		c.startAs(p.ID, thisFormat)
	}
	c.propose(g.Name, "in the first format")
	got, err := c.raise(g.Name, 0, 0)
	require.NoError(t, err, "what is in force already may be asked for")
	require.Equal(t, thisFormat, got)

	for i, p := range c.peers {
		_, err := c.raise(g.Name, nextFormat, 3-i)
		var refused *node.FormatRefusedError
		require.ErrorAs(t, err, &refused)
		require.Len(t, refused.Laggards, 3-i)
		require.Equal(t, thisFormat, refused.Laggards[0].Knows)
		c.stop(p.ID)
		c.startAs(p.ID, nextFormat)
	}
	require.Equal(t, thisFormat, c.leader(g.Name).Format())
	got, err = c.raise(g.Name, 0, 0)
	require.NoError(t, err)
	require.Equal(t, nextFormat, got)
	require.Equal(t, nextFormat, c.leader(g.Name).Format())
	status, err := c.leader(g.Name).Status(testContext(t))
	require.NoError(t, err)
	require.Equal(t, []uint32{nextFormat, nextFormat}, []uint32{status.Format, c.nodes["n1"].Format()})

	got, err = c.raise(g.Name, thisFormat, 0)
	require.NoError(t, err)
	require.Equal(t, []uint32{nextFormat, nextFormat}, []uint32{got, c.leader(g.Name).Format()}, "it is never taken back")
	c.propose(g.Name, "in the second")
	c.caughtUp(g.Name)

	c.stop("n3")
	opts := c.options("n3")
	opts.Format = thisFormat
	n, err := node.Open(opts)
	require.NoError(t, err)
	_, err = n.OpenGroup(g)
	var unknown *ledger.FormatError
	require.ErrorAs(t, err, &unknown, "the older program leaves the log alone")
	for refusal := ""; !strings.Contains(refusal, "must support the active entry format"); time.Sleep(time.Millisecond) { // until it has called
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		_, err := c.nodes["n1"].Invite(ctx, "n3", "memory:n3")
		cancel()
		if err != nil { // otherwise it has not been missed yet
			refusal = err.Error()
		}
	}
	require.NoError(t, n.Close())
	c.startAs("n3", nextFormat)
	c.propose(g.Name, "and all go on")
	c.caughtUp(g.Name)
	for _, n := range c.nodes {
		require.Equal(t, nextFormat, n.Group(g.Name).Format())
	}
}

// A node that does not support the active format can't be added.
func TestAnOlderProgramCannotJoin(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, storeGroup())
	c.startAs("n1", nextFormat)
	_, err := c.raise("kv", nextFormat, 0)
	require.NoError(t, err)

	c.disks["n2"] = disk.New(2)
	join := func(format uint32) {
		opts := c.options("n2")
		opts.Join, opts.Format, opts.Peers = true, format, []node.Peer{{ID: "n2", Address: "memory:n2"}}
		c.startWith(opts)
	}
	join(thisFormat)
	leader := c.nodes["n1"]
	_, err = leader.Invite(testContext(t), "n2", "memory:n2")
	require.NoError(t, err, "it may be a member of another group")
	add := []node.MemberChange{{Kind: node.AddLearner, ID: "n2", Address: "memory:n2",
		Directory: [16]byte(c.nodes["n2"].Directory()), Promote: true}}
	_, err = leader.Group("kv").ChangeMembers(testContext(t), add, nil)
	var change *raft.ChangeError
	require.ErrorAs(t, err, &change)
	require.Contains(t, change.Reason, fmt.Sprint("supports only up to format ", thisFormat))

	c.stop("n2")
	join(nextFormat)
	ctx := testContext(t)
	for err = change; errors.As(err, &change) && ctx.Err() == nil; { // until the leader has missed the old program and met the new one
		_, err = leader.Invite(ctx, "n2", "memory:n2")
		require.NoError(t, err)
		_, err = leader.Group("kv").ChangeMembers(ctx, add, nil)
	}
	require.NoError(t, err)
}
