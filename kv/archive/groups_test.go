package archive

import (
	"testing"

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
