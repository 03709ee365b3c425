package node

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A read that arrives after the owner has taken a batch must not share its round.
func TestALateReadGetsTheNextBatch(t *testing.T) {
	var q readQueue
	first, err := q.join()
	require.NoError(t, err)
	require.Same(t, first.readBatch, q.take(0))
	late, err := q.join()
	require.NoError(t, err)
	require.True(t, late.wake)
	first.complete(7, nil)
	q.close(ErrClosed)
	_, err = late.wait(t.Context())
	require.ErrorIs(t, err, ErrClosed)
	_, err = q.join()
	require.ErrorIs(t, err, ErrClosed)
}

func TestReadsOfACrowdedBatch(t *testing.T) {
	const never = time.Hour
	for name, c := range map[string]struct {
		round, deadline, longest time.Duration
		err                      error
	}{
		"a quick round":            {round: slowRead / 2, deadline: never, longest: slowRead / 2},
		"a slow round":             {round: time.Second, deadline: never, longest: time.Second},
		"a deadline":               {round: never, deadline: time.Second, longest: time.Second, err: context.DeadlineExceeded},
		"a short deadline is late": {round: never, deadline: 1, longest: slowRead, err: context.DeadlineExceeded},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), c.deadline)
				defer cancel()
				var q readQueue
				var readers sync.WaitGroup
				began := time.Now()
				for range 2 * crowdedBatch {
					read, err := q.join()
					require.NoError(t, err)
					readers.Go(func() {
						index, err := read.wait(ctx)
						assert.ErrorIs(t, err, c.err)
						assert.Equal(t, err == nil, index == 7)
						assert.LessOrEqual(t, time.Since(began), c.longest)
					})
				}
				time.Sleep(c.round) // on the test's own clock
				q.take(0).complete(7, nil)
				readers.Wait()
			})
		})
	}
}
