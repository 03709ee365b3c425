package clustertest

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// ChangeMember requires that a group makes a change.
func ChangeMember(ctx context.Context, t *testing.T, g *replica.Group, change raft.MemberChange) {
	_, err := g.ChangeMembers(ctx, []raft.MemberChange{change}, nil)
	require.NoError(t, err)
}

// TwoLeaders starts three nodes with a store that n1 leads and a log that n2 leads.
func TwoLeaders(t *testing.T, c *Cluster) {
	for _, p := range c.Peers {
		if c.Nodes[p.ID] == nil {
			c.Start(p.ID)
		}
	}
	require.NoError(t, c.Leader("kv").Transfer(Context(t), "n1"))
	require.NoError(t, c.Leader("log").Transfer(Context(t), "n2"))
	c.sleep(time.Second)
}

// ChangeAll changes the members of all groups through one node, and waits for at most five seconds.
func (c *Cluster) ChangeAll(on raft.NodeID, seen *raft.EntryID, changes ...raft.MemberChange) error {
	ctx, cancel := context.WithTimeout(c.T.Context(), 5*time.Second)
	defer cancel()
	_, err := replica.ChangeMembers(ctx, c.Nodes[on].Groups(), changes, seen)
	return err
}

// RequireVoters requires that each group on one node has these voters.
func (c *Cluster) RequireVoters(on raft.NodeID, want ...raft.NodeID) {
	c.T.Helper()
	for _, g := range c.Nodes[on].Groups() {
		require.Equal(c.T, want, g.Members().Configuration.Voters(), g.Name())
	}
}

// LedByFirst starts a cluster whose log group is led by n1, and returns n1's replica.
func LedByFirst(t *testing.T, size int) (*Cluster, *replica.Group) {
	c := New(t, size, LogGroup())
	c.StartAll()
	require.NoError(t, c.Leader("log").Transfer(Context(t), "n1"))
	c.Propose("log", "first")
	c.CaughtUp("log")
	return c, c.Nodes["n1"].Group("log")
}

// Join starts a node that is no member yet.
func (c *Cluster) Join(id raft.NodeID) *instance.Node {
	opts := c.Options(id)
	opts.Join, opts.Peers, opts.FS = true, []model.Peer{{ID: id, Address: "memory:" + string(id)}}, disk.New(9)
	c.Disks[id] = opts.FS.(*disk.Disk)
	return c.StartWith(opts)
}

// Remove returns the change that removes a member.
func Remove(id raft.NodeID) raft.MemberChange {
	return raft.MemberChange{Kind: raft.RemoveMember, ID: id}
}

// Demote returns the change that takes a member's vote.
func Demote(id raft.NodeID) raft.MemberChange {
	return raft.MemberChange{Kind: raft.DemoteMember, ID: id}
}

// Running starts three nodes with two groups and the default settings.
func Running(t *testing.T) *Cluster {
	c := New(t, 3, StoreGroup(), LogGroup())
	c.StartAll()
	TwoLeaders(t, c)
	return c
}

// Wipe stops a node, if it runs, and gives it an empty disk.
func (c *Cluster) Wipe(name raft.NodeID) {
	if c.Nodes[name] != nil {
		c.Stop(name)
	}
	c.Disks[name] = disk.New(1)
}

// Rejoin starts a node with Rejoin.
func (c *Cluster) Rejoin(name raft.NodeID, change ...func(*config.Options)) *instance.Node {
	opts := c.Options(name)
	opts.Rejoin = true
	for _, f := range change {
		f(&opts)
	}
	n := c.StartWith(opts)
	n.StartJoin()
	return n
}

// AddedByHand sets the options of n4, which waits until an operator adds it.
func (c *Cluster) AddedByHand(o *config.Options) {
	o.Join, o.Peers = true, append(c.Peers[:3:3], model.Peer{ID: "n4", Address: "memory:n4"})
}

// RequireRunningVote requires that in each group the running nodes are the only members, and vote.
func (c *Cluster) RequireRunningVote() {
	c.T.Helper()
	c.sleep(time.Second)
	var ids []raft.NodeID
	for _, n := range c.Nodes {
		ids = append(ids, n.ID())
	}
	slices.Sort(ids)
	for _, n := range c.Nodes {
		for _, g := range n.Groups() {
			require.Equal(c.T, ids, g.Members().Configuration.Voters(), "%s on %s", g.Name(), n.ID())
			require.Empty(c.T, g.Members().Configuration.Learners())
		}
	}
}
