package clustertest

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Seeded is a cluster whose nodes all have the same settings, and open the groups that are placed on them.
type Seeded struct {
	*Cluster
	Edit func(*config.Options)
}

// NewSeeded returns a cluster with the group "kv", and runs some nodes.
func NewSeeded(t *testing.T, names ...raft.NodeID) *Seeded {
	c := &Seeded{New(t, 0, StoreGroup()), func(*config.Options) {}}
	c.Run(names...)
	return c
}

// Run starts nodes with the seeds n1 to n3, as changed by Edit. A node without a disk gets an empty one.
func (c *Seeded) Run(names ...raft.NodeID) {
	for _, name := range names {
		if c.Disks[name] == nil {
			c.Disks[name] = disk.New(uint64(len(c.Disks)))
		}
		opts := c.Options(name)
		opts.Seeds = []string{"memory:n1", "memory:n2", "memory:n3"}
		opts.AllowJoin = true
		opts.KeepDropped = 5 * time.Second
		c.Edit(&opts)
		n := c.StartWith(opts)
		n.StartJoin()
		go openPlacedGroups(c.T.Context(), n)
	}
}

func openPlacedGroups(ctx context.Context, n *instance.Node) {
	for {
		changed := n.ClusterChanged()
		for _, g := range n.Cluster().Groups {
			if g.Local && g.Placement != nil && n.Group(g.Name) == nil {
				// The group may have been dropped meanwhile. Any other failure shows as a missing replica.
				_, _ = n.OpenGroup(config.GroupOptions{ID: g.ID, Name: g.Name, SegmentSize: g.SegmentSize})
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// WaitJoined waits until every running node has joined, and for another second.
func (c *Seeded) WaitJoined() {
	c.T.Helper()
	for _, n := range c.Nodes {
		require.NoError(c.T, n.WaitJoined(Context(c.T)))
	}
	c.sleep(time.Second)
}

// Wipe stops nodes, and discards their disks.
func (c *Seeded) Wipe(names ...raft.NodeID) {
	for _, name := range names {
		c.Stop(name)
		delete(c.Disks, name)
	}
}

// Holders returns the nodes that have a group open.
func (c *Seeded) Holders(group string) (names []raft.NodeID) {
	for name, n := range c.Nodes {
		if n.Group(group) != nil {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// AppendTo appends an entry through one node, and returns its index.
func (c *Seeded) AppendTo(at raft.NodeID, group, body string) raft.Index {
	c.T.Helper()
	out, err := c.Nodes[at].Group(group).Append(Context(c.T), replica.AppendOptions{Forward: true}, []byte(body))
	require.NoError(c.T, err)
	return out.Index
}

// RequireEntry requires that every replica of a group gets an entry.
func (c *Seeded) RequireEntry(group string, index raft.Index, body string) {
	c.T.Helper()
	for _, name := range c.Holders(group) {
		g := c.Nodes[name].Group(group)
		require.NoError(c.T, g.WaitApplied(Context(c.T), index))
		record, err := g.Record(index)
		require.NoError(c.T, err)
		require.Equal(c.T, body, string(record.Body))
	}
}

// CatalogFiles are what a directory from before release 0.4 lacks.
var CatalogFiles = []string{"CLUSTER", "catalog"}

// RemoveCatalogs stops all nodes, and leaves their disks as a release without a catalog would have.
func (c *Cluster) RemoveCatalogs() {
	c.Close()
	for _, d := range c.Disks {
		for _, name := range CatalogFiles {
			require.NoError(c.T, d.RemoveAll("data/"+name))
		}
	}
}

// WithThree runs a test on three nodes that have formed a cluster with the given settings.
func WithThree(t *testing.T, edit func(*config.Options), test func(*testing.T, *Seeded)) {
	synctest.Test(t, func(t *testing.T) {
		c := NewSeeded(t)
		c.Edit = edit
		c.Run("n1", "n2", "n3")
		c.Leader("kv")
		c.WaitJoined()
		test(t, c)
	})
}

// BySeeds is the Edit with which n1 to n3 form their cluster as seeds.
func BySeeds(*config.Options) {}

// ByPeers is the Edit with which n1 to n3 form their cluster from Peers.
func ByPeers(o *config.Options) {
	if o.ID <= "n3" {
		o.Seeds = nil
		o.Peers = []model.Peer{{ID: "n1", Address: "memory:n1"}, {ID: "n2", Address: "memory:n2"},
			{ID: "n3", Address: "memory:n3"}}
	}
}
