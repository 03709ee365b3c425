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
