package archive

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

// restoreWithoutTenants archives the placed stores "a" and "b", and then begins a timeline that lacks them.
// It returns a time at which the first timeline had all groups.
func (f *fixture) restoreWithoutTenants() time.Time {
	for _, name := range []string{"a", "b"} {
		f.addGroup(name, Store).placement = &Placement{Replicas: 1}
	}
	f.history(2)
	before := time.Now()
	f.groups = f.groups[:2]
	f.write(1)
	f.cluster.Timeline = uint64(time.Now().UnixMicro())
	f.backup(BackupOptions{TakeOver: true})
	return before
}

func (f *fixture) pruneMuchLater() []string {
	time.Sleep(3 * maxRun)
	return f.pruneNow()
}

// pruneNow takes a backup, and returns the names of the groups that a prune then leaves of the first timeline.
func (f *fixture) pruneNow() (names []string) {
	f.history(1)
	_, err := f.Prune(f.t.Context(), time.Hour)
	require.NoError(f.t, err)
	f.verify()
	for _, s := range f.catalog().Series {
		for _, g := range s.Groups {
			if s.Timeline == 0 {
				names = append(names, g.Name)
			}
		}
	}
	return names
}

func TestPruneKeepsALeftOutGroupUntilItsNameIsBackedUpAgain(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		before := f.restoreWithoutTenants()
		require.Equal(t, []string{"a", "b"}, f.pruneMuchLater())
		readers, err := f.readers(Target{Group: "a"})
		require.NoError(t, err)
		require.EqualValues(t, 14, readers[0].Last.ID.Index)
		require.NoError(t, readers[0].readAll(t.Context()))
		_, err = f.readers(Target{Time: before})
		require.ErrorIs(t, err, ErrOutOfRange, "what is left is no cluster")

		restored := f.addGroup("a", Store)
		restored.ID = raft.GroupID(time.Now().UnixMilli())
		restored.placement = &Placement{Replicas: 1}
		require.Equal(t, []string{"a", "b"}, f.pruneNow(), "the new group may be a mistake")
		require.Equal(t, []string{"b"}, f.pruneMuchLater())
	})
}

func TestTheCatalogMarksALeftOutGroupUntilItsNameIsBackedUpAgain(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		marked := func() (names []string) {
			for _, s := range f.catalog().Series {
				for _, g := range s.Groups {
					if g.LeftOut {
						names = append(names, g.Name)
					}
				}
			}
			return names
		}
		f.restoreWithoutTenants()
		require.Equal(t, []string{"a", "b"}, marked())
		restored := f.addGroup("a", Store)
		restored.ID = raft.GroupID(time.Now().UnixMilli())
		restored.placement = &Placement{Replicas: 1}
		f.history(1)
		require.Equal(t, []string{"b"}, marked())
	})
}

func TestPruneForgetsALeftOutGroupWhoseFilesHaveExpired(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.restoreWithoutTenants()
		require.Equal(t, []string{"a", "b"}, f.pruneMuchLater())
		a := f.catalog().Series[0].stored.Groups[0]
		delete(f.disk.files, last(last(a.Chains).Checkpoints).File.Name)
		require.Equal(t, []string{"b"}, f.pruneMuchLater())
	})
}
