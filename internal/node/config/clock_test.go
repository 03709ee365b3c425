package config

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A node that is given no clock reads the one that counts suspends. Any other would have begun at
// another moment.
func TestTheDefaultClockCountsSuspends(t *testing.T) {
	var o Options
	o.SetDefaults()
	before := clock.System().Now()
	now := o.Clock.Monotonic()
	require.GreaterOrEqual(t, now, raft.Monotonic(before))
	require.LessOrEqual(t, now, raft.Monotonic(clock.System().Now()))
}
