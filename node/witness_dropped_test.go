package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/node"
)

func TestANodeWithoutAnOpenGroupKeepsADroppedOneForTheArchive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := newSeeded(t, "n1", "n2", "n3"), testContext(t)
		c.waitJoined()
		jobs, err := c.nodes["n1"].CreateGroup(ctx, node.NewGroup{Name: "jobs", SegmentSize: 1 << 16})
		require.NoError(t, err)
		time.Sleep(time.Second) // The nodes open the group in the background.
		c.appendTo("n1", "jobs", "last")
		require.NoError(t, c.nodes["n1"].DropGroup(ctx, "jobs"))
		c.stop("n1")

		c.groups = nil // This is also what a node has when its only declared group is damaged.
		c.run("n1")
		archive := c.nodes["n1"].Internal().Witness
		archive.NoteArchive(0)
		directories := func() []string {
			time.Sleep(5 * time.Minute)
			names, err := c.disks["n1"].List("data/groups")
			require.NoError(t, err)
			return names
		}
		require.Len(t, directories(), 2)
		require.Equal(t, []node.GroupID{jobs.ID}, archive.DroppedReplicas())

		archive.ReleaseDropped(jobs.ID)
		require.Len(t, directories(), 1)
	})
}
