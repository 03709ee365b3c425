package salvage_test

import (
	"path"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/offline/offlinetest"
	"github.com/ledgerkv/ledgerkv/internal/offline/salvage"
	"github.com/ledgerkv/ledgerkv/ledger"
)

func read(t *testing.T, c *offlinetest.Lost) (s *salvage.State, err error) {
	dir := offlinetest.GroupDir("data", "kv")
	in, err := ledger.Inspect(c.Disk, dir)
	require.NoError(t, err)
	offlinetest.Unchanged(t, c.Disk, "data", func() {
		s, err = salvage.Read(t.Context(), c.Disk, dir, in, offlinetest.Lists{FS: c.Disk})
	})
	return s, err
}

// Each step adds to the damage of those before it.
func TestSalvageKeepsTheStateUpToTheFirstDamageThatMatters(t *testing.T) {
	offlinetest.Run(t, func(t *testing.T, c *offlinetest.Lost) {
		keeps := func(entries, faults int) {
			t.Helper()
			s, err := read(t, c)
			require.NoError(t, err)
			require.Equal(t, c.Entries["kv"][entries-1].Index, s.Last.Index)
			require.True(t, slices.Equal(c.Bodies[:entries], offlinetest.Bodies(s.Machine)), "the machine's state")
			require.Equal(t, entries == len(c.Bodies), s.Complete)
			require.Len(t, s.Faults, faults)
			require.Len(t, s.Members.Voters(), 3)
			require.NoError(t, s.Machine.Close())
		}
		snapshots := c.Snapshots("data")
		keeps(40, 0)
		c.Damage("data", "kv", 3) // The snapshots have this entry.
		keeps(40, 1)
		require.NoError(t, c.Disk.Flip(snapshots[1], 20_000, 1))
		keeps(40, 2)
		c.Damage("data", "kv", 35)
		keeps(35, 3)
		require.NoError(t, c.Disk.Flip(snapshots[0], 20_000, 1))
		keeps(3, 4)
	})
}

func TestSalvageOfATrimmedLogNeedsItsCheckpoint(t *testing.T) {
	offlinetest.RunWith(t, offlinetest.Options{Checkpoints: true}, func(t *testing.T, c *offlinetest.Lost) {
		s, err := read(t, c)
		require.NoError(t, err)
		require.True(t, s.Complete)
		require.True(t, slices.Equal(c.Bodies, offlinetest.Bodies(s.Machine)), "the machine's state")
		require.NoError(t, s.Machine.Close())

		require.NoError(t, c.Disk.Flip(path.Join(c.Snapshots("data")[0], offlinetest.CheckpointFile), 100, 1))
		_, err = read(t, c)
		require.ErrorContains(t, err, "nothing of the state can be read")
	})
}
