package archive

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestANameSelectsItsLatestGroupAfterTheLateBackupOfADroppedOne(t *testing.T) {
	for name, test := range map[string]struct {
		declaredFrom, declaredUntil int64
		declaredIsLatest            bool
	}{
		"declared after the drop":      {300, 400, true},
		"declared before the creation": {0, 50, false},
	} {
		t.Run(name, func(t *testing.T) {
			declared := &groupHistory{
				Group: Group{ID: 2, Name: "x"}, AbsentAt: test.declaredFrom, Chains: []*chain{{Until: test.declaredUntil}},
			}
			dropped := &groupHistory{
				Group: Group{ID: 100, Name: "x"}, Placement: &Placement{},
				AbsentAt: 99, DroppedAt: 200, Chains: []*chain{{Until: 199}},
			}
			var s series
			s.add(declared)
			s.add(dropped)
			s.settle(500)

			latest := dropped
			if test.declaredIsLatest {
				latest = declared
			}
			require.Equal(t, latest.ID, s.named(Target{Group: "x"}).ID)
			require.Equal(t, dropped.ID, s.named(Target{Group: "x", Time: timeOf(150)}).ID)
			require.Equal(t, test.declaredIsLatest, declared.DroppedAt == 0)
		})
	}
}

func TestATimeAfterTheLastBackupOfOneGroup(t *testing.T) {
	for name, test := range map[string]struct {
		placement           *Placement
		allowStale, refused bool
	}{
		"a declared group is refused":         {refused: true},
		"AllowStale accepts a declared group": {allowStale: true},
		"a placed group keeps its last state": {placement: &Placement{Replicas: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(t *testing.T, f *fixture) {
				f.store.placement = test.placement
				f.backup(BackupOptions{})
				f.store.err = ErrNotHeld
				f.write(3)
				target := Target{Time: time.Now(), AllowStale: test.allowStale}
				f.write(1)
				_, err := f.Backup(t.Context(), f, BackupOptions{})
				require.ErrorIs(t, err, ErrNotHeld)

				readers, err := f.readers(target)
				if test.refused {
					require.ErrorIs(t, err, ErrOutOfRange)
					require.ErrorContains(t, err, `group "kv"`)
					return
				}
				require.NoError(t, err)
				for _, r := range readers {
					require.Equal(t, r.Name == "kv", r.Stale, r.Name)
				}
				spans := f.restore(target)
				require.Equal(t, 5, spans["kv"].to)
				require.Equal(t, 8, spans["log"].to)
			})
		})
	}
}
