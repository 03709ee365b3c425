package stream_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// requireOnly starts an instance, and checks that it is given exactly these jobs.
func (f fixture) requireOnly(want ...int) {
	var log jobLog
	f.work(stream.WorkOptions{}, log.handle)
	f.awaitDrained()
	require.ElementsMatch(f, want, log.all())
	require.Zero(f, f.countKeys("work/live/cancel/"))
}

func TestANewSchedulerReadsAllCancellationsBeforeItAssigns(t *testing.T) {
	embedded(t, func(f fixture) {
		f.enqueue(0, 601)
		stop := f.work(stream.WorkOptions{StopTimeout: 1}, untilCanceled)
		time.Sleep(time.Second)
		stop()
		var offsets []uint64
		for offset := range uint64(600) {
			offsets = append(offsets, offset)
		}
		require.NoError(f, stream.Cancel(f.ctx, f.db, "in", "c", offsets...))
		f.requireOnly(600)
	})
}

func TestCancelHoldsIfTheWorkersStoppedBeforeTheStreamExisted(t *testing.T) {
	embedded(t, func(f fixture) {
		stop := f.work(stream.WorkOptions{}, commitJob)
		time.Sleep(time.Second)
		stop()
		f.enqueue(0, 2)
		require.NoError(f, stream.Cancel(f.ctx, f.db, "in", "c", 0))
		f.requireOnly(1)
	})
}
