package archive

import (
	"context"
	"path"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

func (f *fixture) refuses(opts BackupOptions, text string) {
	f.t.Helper()
	before := f.disk.files[latestFile]
	_, err := f.Backup(f.t.Context(), f, opts)
	require.ErrorIs(f.t, err, ErrOtherCluster)
	require.ErrorContains(f.t, err, text)
	require.Equal(f.t, before, f.disk.files[latestFile])
}

func (f *fixture) catalog() *Catalog {
	c, err := f.Open(f.t.Context())
	require.NoError(f.t, err)
	return c
}

func TestATakeoverIsExplicitAndCanBeUndone(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		original, takeOver := f.cluster, BackupOptions{TakeOver: true}
		f.backup(BackupOptions{})
		f.cluster = Cluster{Name: "orders", Timeline: 5, Lineage: []string{"r"}, Rehearsal: true}
		f.refuses(takeOver, "rehearsal")
		f.cluster = Cluster{Name: "orders", Timeline: 5, Lineage: []string{"y", "x"}}
		f.refuses(takeOver, `belongs to cluster "a"`)
		f.cluster.Lineage = []string{"b", "a"}
		f.refuses(BackupOptions{}, "--take-over")
		f.backup(takeOver)
		f.backup(BackupOptions{})
		require.Equal(t, f.cluster.Lineage, f.catalog().Lineage)

		f.cluster = original
		f.refuses(BackupOptions{}, "--take-over")
		_, err := f.PruneAs(t.Context(), "a", 0)
		require.ErrorIs(t, err, ErrOtherCluster)
		f.write(1)
		require.False(t, f.backup(takeOver).Groups[0].Full)
		f.requireLatest(6)
		_, err = f.PruneAs(t.Context(), "a", 0)
		require.NoError(t, err)
		f.requireLatest(6)
	})
}

func TestOnlyItsOwnerAdoptsAnArchiveWithoutAnID(t *testing.T) {
	for _, lineage := range [][]string{nil, {"a"}} {
		for written := range 2 {
			withFixture(t, func(t *testing.T, f *fixture) {
				f.cluster.Lineage = nil
				f.backup(BackupOptions{})
				other := newFixture(t)
				other.Archive = f.Archive
				other.disk = f.disk
				other.cluster.Lineage = lineage
				other.write(written)
				other.refuses(BackupOptions{TakeOver: true}, "choose another destination")
				other.write(5)
				other.store.base = 8
				other.log.base = 8
				other.refuses(BackupOptions{}, "can't be confirmed")

				f.cluster.Lineage = lineage
				f.write(written)
				f.backup(BackupOptions{})
				f.cluster.Lineage = nil // as a node that has not learned the ID yet
				f.backup(BackupOptions{})
				require.Equal(t, lineage, f.catalog().Lineage)
				require.Contains(t, string(f.disk.files[latestFile]), magic)
			})
		}
	}
}

// holder is a node that has only one of the groups.
type holder struct {
	*fixture
	id raft.GroupID
}

func (h holder) Describe(ctx context.Context) (Cluster, error) {
	c, err := h.fixture.Describe(ctx)
	for i, g := range c.Groups {
		if g.ID != h.id {
			c.Groups[i].Err = ErrNotHeld
		}
	}
	return c, err
}

func (h holder) run() {
	result, err := h.Backup(h.t.Context(), h, BackupOptions{})
	require.NoError(h.t, withoutNotHeld(err))
	require.Len(h.t, result.Groups, 1)
}

func TestWritersOfDifferentGroupsKeepEachOthersBackups(t *testing.T) {
	for _, first := range []bool{true, false} {
		for call, reached := 1, true; reached; call++ {
			withFixture(t, func(t *testing.T, f *fixture) {
				if !first {
					f.backup(BackupOptions{})
				}
				f.write(1)
				began := time.Now()
				done := f.disk.at(call, func() error {
					holder{f, 2}.run()
					return nil
				})
				holder{f, 1}.run()
				if reached = done(); !reached {
					require.True(t, f.catalog().Series[0].Until.Before(began))
					return
				}
				f.requireLatest(6)
				require.True(t, f.catalog().Series[0].Until.Equal(began))
				snapshots := 0
				for name := range f.disk.files {
					if path.Ext(name) == ".snapshot" {
						snapshots++
					}
				}
				require.Equal(t, 2, snapshots, "nothing is copied twice")
			})
		}
	}
}

func TestAnAbandonedTrialIsNeverRestored(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		original := f.cluster
		f.backup(BackupOptions{})
		f.cluster = Cluster{Name: "orders", Timeline: 5, Lineage: []string{"b", "a"}}
		f.write(1)
		trial := f.backup(BackupOptions{TakeOver: true})
		f.cluster = original
		f.write(5)
		f.store.base = 9
		f.backup(BackupOptions{TakeOver: true})
		_, err := f.catalog().Find(Target{Time: trial.Time})
		require.ErrorIs(t, err, ErrOutOfRange)
		require.ErrorContains(t, err, "abandoned")
	})
}

func TestALateBackupOfADroppedGroupDoesNotDropItsNamesake(t *testing.T) {
	var s series
	for _, id := range []raft.GroupID{200, 100} {
		s.replace(&groupHistory{
			Group: Group{ID: id, Name: "x"}, Placement: &Placement{}, AbsentAt: int64(id), Chains: []*chain{{}},
		})
		s.settle(300)
	}
	require.Zero(t, s.group(200).DroppedAt)
	require.NotZero(t, s.group(100).DroppedAt)
}
