package stream_test

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// chore tells the handler how to behave.
type chore struct {
	Delay, Takes time.Duration
	Failures     int
	Commits      bool
}

var chores = stream.New[chore]("in")

// choreChecker is a handler that checks when it is called.
type choreChecker struct {
	t  *testing.T
	mu sync.Mutex
	// last is the offset that was started last for each key, among the messages without a delay.
	last map[string]uint64
	done map[uint64]bool
}

func (c *choreChecker) handle(ctx context.Context, job stream.Job[chore]) error {
	m := job.Message
	assert.GreaterOrEqual(c.t, time.Since(m.Time), job.Value.Delay, "offset %d is early", m.Offset)
	c.mu.Lock()
	if key := string(m.Key); key != "" && job.Value.Delay == 0 && ctx.Err() == nil {
		if last, ok := c.last[key]; ok && last != m.Offset {
			assert.True(c.t, last < m.Offset && c.done[last], "offset %d starts after %d", m.Offset, last)
		}
		c.last[key] = m.Offset
	}
	c.mu.Unlock()
	select {
	case <-time.After(job.Value.Takes):
	case <-ctx.Done():
		return ctx.Err()
	}
	if job.Attempt <= job.Value.Failures {
		return errBroken
	}
	c.mu.Lock()
	c.done[m.Offset] = true
	c.mu.Unlock()
	if !job.Value.Commits {
		return nil
	}
	return job.Commit(ctx, func(tx *kv.Tx) error {
		tx.Append("out", fmt.Append(nil, m.Offset))
		return nil
	})
}

func TestWorkUnderFaultsLosesNothingAndKeepsTimeAndOrder(t *testing.T) { workWithSeeds(t, 1, 2, 0) }

func TestSleepingWorkersUnderFaultsLoseNothingAndKeepTimeAndOrder(t *testing.T) {
	workWithSeeds(t, 1, 2, shortSleep)
}

// shortSleep is the SleepAfter of the seeded tests.
const shortSleep = 50 * time.Millisecond

func workWithSeeds(t *testing.T, first, count uint64, sleepAfter time.Duration) {
	for seed := first; seed < first+count; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { workUnderFaults(t, seed, sleepAfter) })
		})
	}
}

func workUnderFaults(t *testing.T, seed uint64, sleepAfter time.Duration) {
	var wrong clockError
	cluster := kvtest.NewWith(t, 3, kvtest.Options{Seed: seed, Configure: wrong.configure})
	// kvtest skips time on node 0 for the first election, which falsifies its first readings of the other clocks.
	time.Sleep(2 * time.Second)
	f := fixture{t, t.Context(), cluster.Client()}
	checker := &choreChecker{t: t, last: map[string]uint64{}, done: map[uint64]bool{}}
	opts := stream.WorkOptions{Concurrency: 3, TTL: time.Second, MaxAttempts: math.MaxInt, Logger: quiet,
		SleepAfter: sleepAfter, Backoff: func(int) time.Duration { return 200 * time.Millisecond }}
	// The instances sleep only while no job is left, so they then get few jobs.
	batch, duration := 6, 15*time.Second
	if sleepAfter > 0 {
		batch, duration = 1, 30*time.Second
	}
	for i := range 3 {
		random := rand.New(rand.NewPCG(seed, uint64(i)))
		f.background(func(ctx context.Context) error {
			for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
				life, cancel := context.WithTimeout(ctx, time.Duration(1+random.IntN(10))*time.Second)
				_ = chores.Work(life, cluster.Store(i), "c", opts, checker.handle) // A crash closes the store.
				cancel()
			}
			return nil
		})
	}
	f.background(func(ctx context.Context) error { return chores.Work(ctx, f.db, "c", opts, checker.handle) })
	random := rand.New(rand.NewPCG(seed, 3))
	jumps := rand.New(rand.NewPCG(seed, 4))
	cluster.RunFaults(duration, func(ctx context.Context) {
		wrong.jump(jumps)
		time.Sleep(300 * time.Millisecond)
		if sleepAfter > 0 {
			time.Sleep(time.Duration(random.IntN(2000)) * time.Millisecond)
		}
		_ = kv.Update(ctx, f.db, func(tx *kv.Tx) error { // The stream shows what was appended.
			for range batch {
				c := chore{
					Delay:    time.Duration(max(0, random.IntN(12)-8)) * time.Second,
					Takes:    time.Duration(random.IntN(300)) * time.Millisecond,
					Failures: max(0, random.IntN(10)-7),
					Commits:  random.IntN(2) == 0,
				}
				chores.Append(tx, c, stream.Key("abcde"[:random.IntN(6)]), stream.After(c.Delay))
			}
			return nil
		})
	})
	f.awaitDrained()
	cluster.SetLeader(0)
	time.Sleep(2 * time.Second) // A node that has just started knows only some of the clocks.
	fixture{t, f.ctx, cluster.Store(1)}.checkTimes(&wrong, jumps)
	appended := f.messages("in")
	committed := f.bodies("out")
	require.NotEmpty(t, appended)
	checker.mu.Lock()
	defer checker.mu.Unlock()
	var want []string
	for _, m := range appended {
		require.True(t, checker.done[m.Offset], "offset %d is lost", m.Offset)
		c, err := chores.Decode(m)
		require.NoError(t, err)
		if c.Commits {
			want = append(want, fmt.Sprint(m.Offset))
		}
	}
	require.ElementsMatch(t, want, committed)
}
