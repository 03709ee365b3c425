package archive

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

// restoredSource is a cluster that was restored automatically, up to the same entry in both groups.
type restoredSource struct {
	*fixture
	end raft.Index
}

func (restoredSource) MayTakeOver(*Catalog) bool { return true }

func (s restoredSource) Restored() (map[raft.GroupID]raft.Index, []raft.GroupID) {
	return map[raft.GroupID]raft.Index{s.store.ID: s.end, s.log.ID: s.end}, nil
}

func TestASuccessorInheritsOnlyWhatItHasRestored(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.backup(BackupOptions{})
		f.increments(2)
		restored := len(f.store.records)
		f.increments(2)
		f.cluster = Cluster{Name: "orders", Timeline: uint64(time.Now().UnixMicro()), Lineage: []string{"b", "a"}}
		for _, g := range f.groups {
			g.records = g.records[:restored]
			g.add(3, "successor")
		}
		result, err := f.Backup(t.Context(), restoredSource{f, raft.Index(restored)}, BackupOptions{})
		require.NoError(t, err)
		require.False(t, result.Groups[0].Full)
		f.requireLatest(restored + 3)
		require.Len(t, f.catalog().Series, 2, "the former owner's later entries are kept")
	})
}

func TestAGroupThatASuccessorRestoresIsNotClosed(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.backup(BackupOptions{})
		f.dropLog(raft.HardState{Term: 1})
		time.Sleep(time.Second)
		f.cluster = Cluster{Name: "orders", Timeline: uint64(time.Now().UnixMicro()), Lineage: []string{"b", "a"}}
		_, err := f.Backup(t.Context(), restoredSource{f, raft.Index(len(f.log.records))}, BackupOptions{})
		require.NoError(t, err)
		series := last(f.catalog().Series)
		require.Equal(t, f.cluster.Timeline, series.Timeline)
		require.Empty(t, series.Groups[1].ClosedBy, "the successor's replicas may have later writes")
	})
}

func TestADropByASuccessorIsForgottenWhenTheArchiveIsTakenBack(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.backup(BackupOptions{})
		former := f.cluster
		f.cluster = Cluster{Name: "orders", Timeline: uint64(time.Now().UnixMicro()), Lineage: []string{"b", "a"}}
		_, err := f.Backup(t.Context(), restoredSource{f, raft.Index(len(f.log.records))}, BackupOptions{})
		require.NoError(t, err)
		time.Sleep(time.Second)
		f.dropLog(raft.HardState{Term: 1})
		require.NotEmpty(t, last(f.catalog().Series).Groups[1].ClosedBy)

		f.cluster = former
		f.backup(BackupOptions{TakeOver: true})
		series := last(f.catalog().Series)
		require.Equal(t, former.Timeline, series.Timeline)
		require.Empty(t, series.Groups[1].ClosedBy, "those were the successor's replicas")
	})
}

func TestABranchThatCutsALogIsNotClosedWhateverTheClocksSay(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.backup(BackupOptions{})
		shared := raft.Index(len(f.log.records))
		f.increments(2)
		f.dropLog(raft.HardState{Term: 1})
		afterTheDrop := uint64(time.Now().Add(time.Hour).UnixMicro())
		s, err := f.branch(t.Context(), f.catalog().Series[0].stored, afterTheDrop, func(_ *groupHistory, end tip) bool {
			return end.Index <= shared
		})
		require.NoError(t, err)
		require.Empty(t, s.group(f.log.ID).ClosedBy)
	})
}
