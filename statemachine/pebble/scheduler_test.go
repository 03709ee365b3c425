package pebble

import (
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/stretchr/testify/require"
)

// offeredDB calls accept when it is offered the slot.
type offeredDB struct {
	pebble.DBForCompaction
	accept func() bool
}

func (d offeredDB) Schedule(pebble.CompactionGrantHandle) bool { return d.accept() }

func TestACompactionThatIsRefusedAsTheSlotIsFreedStillRuns(t *testing.T) {
	t.Parallel()
	var s scheduler
	granted := func() bool {
		ok, _ := s.TrySchedule()
		return ok
	}
	offers := 0
	s.Register(2, offeredDB{accept: func() bool {
		offers++
		if offers == 1 {
			require.False(t, granted())
		}
		return offers == 2
	}})
	require.True(t, granted())
	s.Done()
	require.Equal(t, 2, offers)
	s.Done()
	require.True(t, granted())
	s.Unregister()
	s.Done()
	require.Equal(t, 3, offers)
	require.False(t, granted())
}

func TestTheSchedulerFitsBothTypesOfPebblesOption(t *testing.T) {
	t.Parallel()
	var s scheduler
	var options pebble.Options
	s.install(&options.Experimental.CompactionScheduler)
	require.NotNil(t, options.Experimental.CompactionScheduler)
	var constructor func() pebble.CompactionScheduler
	s.install(&constructor)
	require.Same(t, &s, constructor())
}
