package controller_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

func TestANodeWithoutAnOpenGroupKeepsADroppedOneForTheArchive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := clustertest.NewSeeded(t, "n1", "n2", "n3"), clustertest.Context(t)
		c.WaitJoined()
		jobs, err := c.Nodes["n1"].CreateGroup(ctx, model.NewGroup{Name: "jobs", SegmentSize: 1 << 16})
		require.NoError(t, err)
		time.Sleep(time.Second) // The nodes open the group in the background.
		c.AppendTo("n1", "jobs", "last")
		require.NoError(t, c.Nodes["n1"].DropGroup(ctx, "jobs"))
		c.Stop("n1")

		c.Groups = nil // This is also what a node has when its only declared group is damaged.
		c.Run("n1")
		archive := c.Nodes["n1"].Witness
		archive.NoteArchive(0)
		directories := func() []string {
			time.Sleep(5 * time.Minute)
			names, err := c.Disks["n1"].List("data/groups")
			require.NoError(t, err)
			return names
		}
		require.Len(t, directories(), 2)
		require.Equal(t, []raft.GroupID{jobs.ID}, archive.DroppedReplicas())

		archive.ReleaseDropped(jobs.ID)
		require.Len(t, directories(), 1)
	})
}
