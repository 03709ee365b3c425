package conformance

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/handle"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// waiter is a subject that has WaitStreams.
type waiter struct {
	subject
	waitStreams func(context.Context, kv.StreamWaitOptions) (kv.StreamWaitResult, error)
}

func onEachWaiter(t *testing.T, nodes int, test func(s waiter)) {
	for _, name := range []string{"embedded", "remote", "handle with a replica", "handle without a replica"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := kvtest.New(t, nodes)
				s := waiter{subject{t, t.Context(), c.Store(0), c}, c.Store(0).WaitStreams}
				if name == "remote" {
					s.waitStreams = c.Client().WaitStreams
				}
				if open := implementations[name]; open != nil {
					s.db = open(t, c, nil)
					s.waitStreams = s.db.(*handle.Handle).WaitStreams
				}
				test(s)
			})
		})
	}
}

// ready waits for up to 20 s, checks how long that took, and returns the ready cursors.
func (s waiter) ready(after time.Duration, cursors ...kv.StreamCursor) []int {
	s.Helper()
	began := time.Now()
	result, err := s.waitStreams(s.ctx, kv.StreamWaitOptions{Cursors: cursors, Wait: 20 * time.Second})
	assert.NoError(s, err)
	assert.NotZero(s, result.Applied)
	assert.WithinDuration(s, began.Add(after), time.Now(), 200*time.Millisecond)
	return result.Ready
}

func cursorAt(stream string, offset uint64) kv.StreamCursor {
	return kv.StreamCursor{Stream: stream, Offset: offset}
}

func TestAWaitForManyStreamsReportsTheReadyOnes(t *testing.T) {
	onEachWaiter(t, 1, func(s waiter) {
		s.append("a", "0")
		s.append("b", "0")
		require.Equal(s, []int{0, 3}, s.ready(0, cursorAt("b", 0), cursorAt("a", 1), cursorAt("c", 0), cursorAt("a", 0)))
		require.Empty(s, s.ready(20*time.Second, cursorAt("a", 1), cursorAt("c", 0)))

		s.later(time.Second, kv.Append("a", nil))
		s.later(3*time.Second, kv.Append("c", nil))
		require.Equal(s, []int{1}, s.ready(3*time.Second, cursorAt("a", 2), cursorAt("c", 0)))

		info, err := s.db.Stream("b").Info(s.ctx)
		require.NoError(s, err)
		pinned := kv.StreamCursor{Stream: "b", Offset: 1, Generation: info.Generation}
		s.later(time.Second, kv.DeleteStream("b"))
		require.Equal(s, []int{1}, s.ready(time.Second, cursorAt("b", 1), pinned))
		s.append("b", "again")
		require.Equal(s, []int{1}, s.ready(0, cursorAt("b", 1), pinned))
	})
}

func TestWaitsForManyStreamsEndIndependently(t *testing.T) {
	onEachWaiter(t, 1, func(s waiter) {
		var waits sync.WaitGroup
		for _, offset := range []uint64{1, 3, 0, 4, 2} {
			after := time.Duration(offset+1) * 300 * time.Millisecond
			s.later(after, kv.Append("a", nil))
			waits.Go(func() { assert.Equal(s, []int{1}, s.ready(after, cursorAt("b", 0), cursorAt("a", offset))) })
			time.Sleep(10 * time.Millisecond)
		}
		waits.Wait()
	})
}

func TestAWaitForManyStreamsHasLimits(t *testing.T) {
	onEachWaiter(t, 1, func(s waiter) {
		s.append("a", "0")
		cursors := slices.Repeat([]kv.StreamCursor{cursorAt("a", 0)}, 16385)
		require.Len(s, s.ready(0, cursors[1:]...), 16384)
		for _, bad := range [][]kv.StreamCursor{nil, cursors, {cursorAt("a", 0), cursorAt("", 0)}} {
			_, err := s.waitStreams(s.ctx, kv.StreamWaitOptions{Cursors: bad})
			require.ErrorAs(s, err, new(*kv.InvalidError))
		}

		ctx, cancel := context.WithTimeout(s.ctx, time.Second)
		defer cancel()
		opts := kv.StreamWaitOptions{Cursors: []kv.StreamCursor{cursorAt("a", 1)}, Wait: time.Hour}
		_, err := s.waitStreams(ctx, opts)
		require.ErrorIs(s, err, context.DeadlineExceeded)

		_, err = s.replicas()[0].RaiseRevision(s.ctx, 1000) // as a restore does
		require.NoError(s, err)
		opts.Seen = 500
		_, err = s.waitStreams(s.ctx, opts)
		require.ErrorIs(s, err, kv.ErrRestored)
	})
}

func TestAWaitForManyStreamsSurvivesAFailover(t *testing.T) {
	onEachWaiter(t, 3, func(s waiter) {
		s.setLeader(1)
		s.later(15*time.Second, kv.Append("b", nil))
		ready := make(chan []int)
		go func() { ready <- s.ready(15*time.Second, cursorAt("a", 0), cursorAt("b", 0)) }()
		time.Sleep(3 * time.Second)
		s.cluster.Crash(1)
		require.Equal(s, []int{1}, <-ready)
	})
}
