package replica

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyACopyThatNearsItsEndMakesProgress(t *testing.T) {
	type reports []struct{ done, total uint64 }
	for name, c := range map[string]struct {
		step    snapshotStep
		reports reports
		// want has a + for each report that is progress.
		want string
	}{
		"a transfer stalls":        {stepReceiving, reports{{1, 9}, {2, 9}, {2, 9}, {3, 9}}, "++-+"},
		"a transfer keeps failing": {stepReceiving, reports{{5, 9}, {4, 9}, {3, 9}, {2, 9}, {1, 9}, {2, 9}}, "++++--"},
		"old entries are large":    {stepCatchingUp, reports{{1, 10}, {2, 50}, {3, 90}, {3, 99}}, "-++-"},
		"the writes are faster":    {stepCatchingUp, reports{{5, 10}, {10, 20}, {15, 30}, {20, 40}}, "-+--"},
		"the lag shrinks":          {stepCatchingUp, reports{{1, 10}, {12, 20}, {25, 30}, {35, 40}}, "-++-"},
	} {
		var mark *copyMark
		got := ""
		for _, r := range c.reports {
			report := CopyReport{copyStep{step: c.step}, r.done, r.total}
			if mark == nil {
				mark = newCopyMark(report)
			}
			got += map[bool]string{true: "+", false: "-"}[mark.advance(report)]
		}
		require.Equal(t, c.want, got, name)
	}
}
