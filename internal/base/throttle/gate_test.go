package throttle

import (
	"context"
	"errors"
	"io/fs"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const requestTime = 100 * time.Millisecond

var errSlowDown = errors.New("slow down")

// server serves perSecond requests in each second.
type server struct {
	perSecond int
	mu        sync.Mutex
	second    int64

	served, requests, running, peak int
}

func (s *server) request(context.Context) error {
	s.mu.Lock()
	if now := time.Now().Unix(); now != s.second {
		s.second = now
		s.served = 0
	}
	s.served++
	s.requests++
	s.running++
	s.peak = max(s.peak, s.running)
	refused := s.served > s.perSecond
	s.mu.Unlock()
	time.Sleep(requestTime)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running--
	if refused {
		return errSlowDown
	}
	return nil
}

// retrying repeats a request as the S3 client does.
func (s *server) retrying(ctx context.Context) (err error) {
	for attempt := range 10 {
		if err = s.request(ctx); err == nil {
			break
		}
		Refused(ctx)
		time.Sleep(min(100*time.Millisecond<<attempt, time.Second))
	}
	return err
}

// load makes 10 requests on each of 128 goroutines of six nodes.
func load(t *testing.T, request func(context.Context) error) (took time.Duration) {
	began := time.Now()
	var tasks sync.WaitGroup
	for range 6 {
		g := new(Gate)
		for range 128 {
			tasks.Go(func() {
				for range 10 {
					assert.NoError(t, g.Do(t.Context(), Transfer, request))
				}
			})
		}
	}
	tasks.Wait()
	return time.Since(began)
}

func TestRequestsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &server{perSecond: 1e6}
		require.Equal(t, 20*requestTime, load(t, s.request))
		require.Equal(t, 6*MaxRequests, s.peak)
	})
}

func TestNodesSettleAtTheRateOfAThrottlingStorage(t *testing.T) {
	const needed, perSecond = 6 * 128 * 10, 150
	for _, retries := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s := &server{perSecond: perSecond}
			request := s.request
			if retries {
				request = s.retrying
			}
			took := load(t, request)
			t.Logf("%d requests for %d files, in %v", s.requests, needed, took)
			require.Less(t, took, 2*needed/perSecond*time.Second)
			require.Less(t, s.requests, 2*needed)
		})
	}
}

func TestDeletesThatHangHoldUpNothingElse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Gate
		for range 2 * MaxRequests {
			go g.Do(t.Context(), Delete, func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() })
		}
		synctest.Wait()
		for _, lane := range []Lane{Transfer, Prompt} {
			require.NoError(t, g.Do(t.Context(), lane, func(context.Context) error { return nil }))
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.ErrorIs(t, g.Do(ctx, Delete, nil), context.DeadlineExceeded)
	})
}

func TestARequestThatHangsAfterARefusalDoesNotBlockItsLane(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Gate
		go g.Do(t.Context(), Transfer, func(ctx context.Context) error {
			Refused(ctx)
			<-ctx.Done()
			return ctx.Err()
		})
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), 2*forgetAfter)
		defer cancel()
		require.NoError(t, g.Do(ctx, Transfer, func(context.Context) error { return nil }))
	})
}

func TestAnOutageFailsSoonAndLeavesNoLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Gate
		s := new(server)
		burst := func(want error) time.Duration {
			began := time.Now()
			var tasks sync.WaitGroup
			for range 4 * MaxRequests {
				tasks.Go(func() { assert.ErrorIs(t, g.Do(t.Context(), Transfer, s.request), want) })
			}
			tasks.Wait()
			return time.Since(began)
		}
		require.Less(t, burst(errSlowDown), 2*downAfter)
		s.perSecond = 1e6
		require.Equal(t, 4*requestTime, burst(nil))
	})
}

func TestOnlyWhatMayBeThrottlingIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Gate
		attempts := func(lane Lane, err error) int64 {
			var n atomic.Int64
			require.ErrorIs(t, g.Do(t.Context(), lane, func(context.Context) error { n.Add(1); return err }), err)
			return n.Load()
		}
		require.EqualValues(t, 1, attempts(Prompt, errSlowDown))
		for _, err := range []error{nil, fs.ErrNotExist, fs.ErrPermission, context.DeadlineExceeded} {
			require.EqualValues(t, 1, attempts(Delete, err))
		}
		require.Greater(t, attempts(Prompt, errSlowDown), int64(1), "the deletes may have used up the storage's rate")
	})
}

func TestADeadlineDuringARepeatStillNamesTheRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		var g Gate
		var attempts int
		err := g.Do(ctx, Transfer, func(ctx context.Context) error {
			attempts++
			if attempts == 1 {
				return errSlowDown
			}
			<-ctx.Done()
			return ctx.Err()
		})
		require.ErrorIs(t, err, errSlowDown)
		require.ErrorIs(t, err, context.DeadlineExceeded)
	})
}
