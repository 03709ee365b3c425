package history

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
)

func TestConfiguredLimitsAreNotTakenForThoseOfAScan(t *testing.T) {
	type limits = kvmachine.MemberSettings
	const day = 24 * time.Hour
	for _, test := range []struct{ recorded, want limits }{
		{limits{Keep: scanHistory, Bytes: scanHistoryBytes}, limits{}},
		{limits{Keep: day, Bytes: scanHistoryBytes}, limits{Keep: day}},
		{limits{Keep: day, Bytes: 1 << 30}, limits{Keep: day, Bytes: 1 << 30}},
		{limits{Keep: scanHistory}, limits{Keep: scanHistory}},
	} {
		require.Equal(t, test.want, withoutScans(test.recorded))
	}
}
