package request

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
)

// A read that arrives after the Raft loop has taken a batch must not share its round.
func TestALateReadGetsTheNextBatch(t *testing.T) {
	var q ReadQueue
	first, err := q.Join()
	require.NoError(t, err)
	require.Same(t, first.ReadBatch, q.Take(0))
	late, err := q.Join()
	require.NoError(t, err)
	require.True(t, late.Wake)
	first.Complete(7, nil)
	q.Close(config.ErrClosed)
	_, err = late.Wait(t.Context())
	require.ErrorIs(t, err, config.ErrClosed)
	_, err = q.Join()
	require.ErrorIs(t, err, config.ErrClosed)
}

func TestReadsOfACrowdedBatch(t *testing.T) {
	const never = time.Hour
	for name, c := range map[string]struct {
		round, deadline, longest time.Duration
		err                      error
	}{
		"a quick round": {round: slowRead / 2, deadline: never, longest: slowRead / 2},
		"a slow round":  {round: time.Second, deadline: never, longest: time.Second},
		"a deadline": {round: never, deadline: time.Second, longest: time.Second,
			err: context.DeadlineExceeded},
		"a short deadline is late": {round: never, deadline: 1, longest: slowRead, err: context.DeadlineExceeded},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), c.deadline)
				defer cancel()
				var q ReadQueue
				var readers sync.WaitGroup
				began := time.Now()
				for range 2 * crowdedBatch {
					read, err := q.Join()
					require.NoError(t, err)
					readers.Go(func() {
						index, err := read.Wait(ctx)
						assert.ErrorIs(t, err, c.err)
						assert.Equal(t, err == nil, index == 7)
						assert.LessOrEqual(t, time.Since(began), c.longest)
					})
				}
				time.Sleep(c.round) // on the test's own clock
				q.Take(0).Complete(7, nil)
				readers.Wait()
			})
		})
	}
}
