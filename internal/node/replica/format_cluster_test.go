package replica_test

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
	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// The formats of this release and of the next.
const (
	thisFormat uint32 = config.HighestFormat
	nextFormat        = thisFormat + 1
)

// startAs starts a node whose program knows formats up to one.
func startAs(c *clustertest.Cluster, id raft.NodeID, format uint32) *instance.Node {
	c.T.Helper()
	opts := c.Options(id)
	opts.Format = format
	return c.StartWith(opts)
}

// raise goes on until a group's format is raised, or refused for the sake of so many members: the
// leader may take one that was stopped a moment ago for what it was, and miss one that has just
// been started.
func raise(c *clustertest.Cluster, group string, to uint32, behind int) (uint32, error) {
	c.T.Helper()
	ctx := clustertest.Context(c.T)
	for {
		got, err := c.Leader(group).RaiseFormat(ctx, to)
		var elsewhere *raft.NotLeaderError
		var refused *model.FormatRefusedError
		again := errors.As(err, &elsewhere) || errors.Is(err, raft.ErrConfigurationPending) ||
			errors.Is(err, config.ErrUncertain)
		if errors.As(err, &refused) {
			again = len(refused.Laggards) != behind ||
				slices.ContainsFunc(refused.Laggards, func(l model.Laggard) bool { return l.Knows == 0 })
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
	for _, g := range []config.GroupOptions{clustertest.StoreGroup(), clustertest.LogGroup()} {
		t.Run(g.Name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { testRaisingTheFormat(t, g) })
		})
	}
}

func testRaisingTheFormat(t *testing.T, g config.GroupOptions) {
	c := clustertest.New(t, 3, g)
	for _, p := range c.Peers {
		startAs(c, p.ID, thisFormat)
	}
	c.Propose(g.Name, "in the first format")
	got, err := raise(c, g.Name, 0, 0)
	require.NoError(t, err, "what is in force already may be asked for")
	require.Equal(t, thisFormat, got)

	for i, p := range c.Peers {
		_, err := raise(c, g.Name, nextFormat, 3-i)
		var refused *model.FormatRefusedError
		require.ErrorAs(t, err, &refused)
		require.Len(t, refused.Laggards, 3-i)
		require.Equal(t, thisFormat, refused.Laggards[0].Knows)
		c.Stop(p.ID)
		startAs(c, p.ID, nextFormat)
	}
	require.Equal(t, thisFormat, c.Leader(g.Name).Format())
	got, err = raise(c, g.Name, 0, 0)
	require.NoError(t, err)
	require.Equal(t, nextFormat, got)
	require.Equal(t, nextFormat, c.Leader(g.Name).Format())
	status, err := c.Leader(g.Name).Status(clustertest.Context(t))
	require.NoError(t, err)
	require.Equal(t, []uint32{nextFormat, nextFormat}, []uint32{status.Format, c.Nodes["n1"].Format()})

	got, err = raise(c, g.Name, thisFormat, 0)
	require.NoError(t, err)
	require.Equal(t, []uint32{nextFormat, nextFormat}, []uint32{got, c.Leader(g.Name).Format()},
		"it is never taken back")
	c.Propose(g.Name, "in the second")
	c.CaughtUp(g.Name)

	c.Stop("n3")
	opts := c.Options("n3")
	opts.Format = thisFormat
	n, err := instance.Open(opts)
	require.NoError(t, err)
	_, err = n.OpenGroup(g)
	var unknown *ledger.FormatError
	require.ErrorAs(t, err, &unknown, "the older program leaves the log alone")
	const tooOld = "must support the active entry format"
	// Until it has called.
	for refusal := ""; !strings.Contains(refusal, tooOld); time.Sleep(time.Millisecond) {
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		_, err := c.Nodes["n1"].Invite(ctx, "n3", "memory:n3")
		cancel()
		if err != nil { // otherwise it has not been missed yet
			refusal = err.Error()
		}
	}
	require.NoError(t, n.Close())
	startAs(c, "n3", nextFormat)
	c.Propose(g.Name, "and all go on")
	c.CaughtUp(g.Name)
	for _, n := range c.Nodes {
		require.Equal(t, nextFormat, n.Group(g.Name).Format())
	}
}

// A node that does not support the active format can't be added.
func TestAnOlderProgramCannotJoin(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, 1, clustertest.StoreGroup())
	startAs(c, "n1", nextFormat)
	_, err := raise(c, "kv", nextFormat, 0)
	require.NoError(t, err)

	c.Disks["n2"] = disk.New(2)
	join := func(format uint32) {
		opts := c.Options("n2")
		opts.Join, opts.Format, opts.Peers = true, format, []model.Peer{{ID: "n2", Address: "memory:n2"}}
		c.StartWith(opts)
	}
	join(thisFormat)
	leader := c.Nodes["n1"]
	_, err = leader.Invite(clustertest.Context(t), "n2", "memory:n2")
	require.NoError(t, err, "it may be a member of another group")
	add := []raft.MemberChange{{Kind: raft.AddLearner, ID: "n2", Address: "memory:n2",
		Directory: [16]byte(c.Nodes["n2"].Directory()), Promote: true}}
	_, err = leader.Group("kv").ChangeMembers(clustertest.Context(t), add, nil)
	var change *raft.ChangeError
	require.ErrorAs(t, err, &change)
	require.Contains(t, change.Reason, fmt.Sprint("supports only up to format ", thisFormat))

	c.Stop("n2")
	join(nextFormat)
	ctx := clustertest.Context(t)
	// Until the leader has missed the old program and met the new one.
	for err = change; errors.As(err, &change) && ctx.Err() == nil; {
		_, err = leader.Invite(ctx, "n2", "memory:n2")
		require.NoError(t, err)
		_, err = leader.Group("kv").ChangeMembers(ctx, add, nil)
	}
	require.NoError(t, err)
}
