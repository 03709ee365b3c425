package budget_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

const mib = 1 << 20

// client is a connection whose requests end when it is evicted.
type client struct {
	*budget.Conn
	ctx context.Context
}

func connect(t *testing.T, b *budget.Budget) *client {
	ctx, cancel := context.WithCancel(t.Context())
	c := &client{Conn: b.Conn(cancel), ctx: ctx}
	context.AfterFunc(ctx, c.Close)
	return c
}

// request begins a request and returns its context.
func (c *client) request() (context.Context, *budget.Hold) {
	hold := c.Hold(1)
	return context.WithValue(c.ctx, budget.Key{}, &hold), &hold
}

// read charges bytes in pieces, as a range does.
func read(ctx context.Context, bytes int) error {
	h := budget.From(ctx)
	_, err := budget.Read(ctx, h, func() (struct{}, error) {
		for left := bytes; left > 0 && !h.Hopeless(); left -= mib / 4 {
			h.Charge(0, min(left, mib/4))
		}
		return struct{}{}, nil
	})
	return err
}

// ask makes a request and leaves its answer unread.
func (c *client) ask(requestBytes, answerBytes int) (*budget.Hold, error) {
	ctx, hold := c.request()
	err := hold.Reserve(ctx, requestBytes, 0)
	if err == nil {
		err = read(ctx, answerBytes)
	}
	if err == nil {
		err = hold.Send(answerBytes)
	}
	if err != nil {
		hold.Release()
	}
	return hold, err
}

// call makes a request and reads its answer. It returns how long that took.
func (c *client) call(t *testing.T, requestBytes, answerBytes int) time.Duration {
	start := time.Now()
	hold, err := c.ask(requestBytes, answerBytes)
	require.NoError(t, err)
	hold.Release()
	return time.Since(start)
}

func requireUnused(t *testing.T, b *budget.Budget) {
	t.Helper()
	synctest.Wait()
	for pool, used := range b.Stats().Used {
		require.Zero(t, used, pool)
	}
}

func TestSlowClientsCannotStarveOthers(t *testing.T) {
	for name, misbehave := range map[string]func(c *client){
		"unread large answers": func(c *client) { _, _ = c.ask(0, 8*mib) },
		"unread small answers": func(c *client) {
			for range 1000 {
				_, _ = c.ask(0, 8<<10)
			}
		},
		"unfinished requests": func(c *client) {
			ctx, hold := c.request()
			defer hold.Release()
			if hold.Reserve(ctx, 8*mib, 0) == nil {
				hold.BeginTransfer()
				<-ctx.Done()
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := budget.New(64 * mib)
				for range 200 {
					go misbehave(connect(t, b))
				}
				synctest.Wait()
				good := connect(t, b)
				for range 5 {
					require.Zero(t, good.call(t, 1000, 10000), "small requests never wait")
					require.Less(t, good.call(t, mib, mib), 3*time.Second)
					time.Sleep(time.Second)
				}
				require.NotZero(t, b.Stats().Evictions)
				require.NoError(t, good.ctx.Err())
			})
		})
	}
}

func TestASlowClientStaysWhileThereIsMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budget.New(64 * mib)
		slow := connect(t, b)
		_, err := slow.ask(0, 20*mib)
		require.NoError(t, err)
		_, err = slow.ask(0, mib)
		require.ErrorIs(t, err, raft.ErrBusy, "it has its share")
		require.ErrorContains(t, err, "memory budget of 64 MiB")
		time.Sleep(time.Minute)
		require.Zero(t, connect(t, b).call(t, mib, 20*mib))
		require.NoError(t, slow.ctx.Err())
		slow.Close()
		requireUnused(t, b)
	})
}

func TestAConnectionsOnlyAnswerIsNotRefusedForWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budget.New(64 * mib)
		ctx, building := connect(t, b).request()
		require.NoError(t, read(ctx, 47*mib))
		time.AfterFunc(time.Minute, building.Release)
		require.Equal(t, time.Minute, connect(t, b).call(t, 0, 2*mib))
	})
}

func TestSmallClaimsDoNotStarveALargeOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, done := budget.New(64*mib), make(chan struct{})
		defer close(done)
		for range 100 {
			c := connect(t, b)
			go func() {
				for {
					hold, _ := c.ask(0, mib)
					select {
					case <-time.After(10 * time.Millisecond):
						hold.Release()
					case <-done:
						return
					}
				}
			}()
		}
		synctest.Wait()
		require.Less(t, connect(t, b).call(t, 0, 45*mib), 2*time.Second)
		require.Zero(t, b.Stats().Evictions)
	})
}

func TestAnAnswerThatCanNeverFitIsRefusedAtOnce(t *testing.T) {
	b := budget.New(64 * mib)
	_, err := connect(t, b).ask(0, 1000*mib)
	require.ErrorIs(t, err, model.ErrTooLarge)
	require.ErrorContains(t, err, "memory_budget")
	require.EqualValues(t, 1, b.Stats().Refusals)
}

func TestPagesReplaceEachOtherAndPartsAddUp(t *testing.T) {
	ctx, hold := connect(t, budget.New(64*mib)).request()
	for range 10 {
		require.NoError(t, read(ctx, 20*mib))
	}
	hold.Accumulate(true)
	require.NoError(t, read(ctx, 20*mib))
	require.NoError(t, read(ctx, 20*mib))
	require.ErrorIs(t, read(ctx, 20*mib), model.ErrTooLarge)
}

func TestStreamsAreBounded(t *testing.T) {
	b := budget.New(6 * mib)
	keep := func(c *client) (n int) {
		for ; ; n++ {
			if _, hold := c.request(); hold.Keep(1<<10) != nil {
				return n
			}
		}
	}
	require.Equal(t, 2048, keep(connect(t, b)))
	require.Equal(t, 2048, keep(connect(t, b)))
	require.Equal(t, 32, keep(connect(t, b)), "the allowance")
}

// Requests that together need many times the budget all finish, within it.
func TestNoDeadlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const conns = 20
		b, seed := budget.New(64*mib), tier.Seed()
		var all sync.WaitGroup
		failed := make(chan error, 4*conns)
		for i := range conns {
			c := connect(t, b)
			for j := range 4 {
				random := rand.New(rand.NewPCG(seed, uint64(4*i+j)))
				all.Go(func() {
					for range 20 {
						hold, err := c.ask(random.IntN(1<<random.IntN(25)), random.IntN(1<<random.IntN(26)))
						if s := b.Stats(); s.Used["requests"]+s.Used["answers"] > 64*mib+conns*128<<10 {
							err = fmt.Errorf("over the budget: %v", s.Used)
						}
						if err != nil {
							failed <- err
							return
						}
						time.Sleep(time.Millisecond)
						hold.Release()
					}
				})
			}
		}
		all.Wait()
		close(failed)
		require.NoError(t, <-failed, "seed %d", seed)
		requireUnused(t, b)
	})
}

func TestResizeServesWaitingRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budget.New(256 * mib)
		held, err := connect(t, b).ask(0, 150*mib)
		require.NoError(t, err)
		ask := func(bytes int) <-chan error {
			done := make(chan error, 1)
			go func() {
				hold, err := connect(t, b).ask(0, bytes)
				hold.Release()
				done <- err
			}()
			synctest.Wait()
			require.Empty(t, done)
			return done
		}
		waiting := ask(100 * mib)
		b.Resize(512 * mib)
		require.NoError(t, <-waiting)

		waiting = ask(300 * mib)
		b.Resize(64 * mib)
		held.Release()
		require.ErrorIs(t, <-waiting, model.ErrTooLarge, "it must not wait for more than there is")
		connect(t, b).call(t, mib, 8*mib)
		requireUnused(t, b)
	})
}

func TestThePoolsFitTheFreeMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var free int64
		b := budget.New(0)
		b.FitTo(func() int64 { return free })
		for _, c := range []struct{ free, requests, answers int }{{60, 10, 60}, {1, 4, 12}, {0, 48, 144}, {999, 48, 144}} {
			free = int64(c.free * mib)
			hold := b.Conn(func() {}).Hold(1)
			require.True(t, hold.TryReserve(12*mib), "the largest put always fits")
			hold.Release()
			require.Equal(t, c.requests*mib, b.Stats().Size["requests"])
			require.Equal(t, c.answers*mib, b.Stats().Size["answers"])
			time.Sleep(time.Second)
		}
	})
}

func TestOnlyAnIndivisibleAnswerExceedsTheFreeMemory(t *testing.T) {
	b := budget.New(0)
	b.FitTo(func() int64 { return 1 })
	hold := b.Conn(func() {}).Hold(2)
	require.True(t, hold.TryReserve(0))
	read := func() (bool, error) { return hold.Charge(1, 10*mib), nil }
	_, err := budget.Read(t.Context(), &hold, read)
	require.ErrorContains(t, err, "raise the node's memory limit")
	hold.Indivisible()
	charged, err := budget.Read(t.Context(), &hold, read)
	require.NoError(t, err)
	require.True(t, charged)
}
