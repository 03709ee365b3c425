//go:build unix

package kvtest_test

import (
	"context"
	"errors"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// This file has the code of docs/guides/testing-your-service.md.

// NextID returns a number that it has never returned before.
func NextID(ctx context.Context, store kv.DB) (int, error) {
	for key := []byte("last-id"); ; {
		item, err := store.Get(ctx, key)
		if err != nil && !errors.Is(err, kv.ErrNotFound) {
			return 0, err
		}
		last, _ := strconv.Atoi(string(item.Value))
		swap, err := store.CompareAndSwap(ctx, key, item.ModRevision, []byte(strconv.Itoa(last+1)))
		if err != nil || swap.Swapped {
			return last + 1, err
		}
	}
}

func TestIDsSurviveACrashOfTheLeader(t *testing.T) {
	c := kvtest.New(t, 3)
	first, err := NextID(t.Context(), c.Store(0))
	if err != nil {
		t.Fatal(err)
	}
	c.Crash(c.Leader())
	second, err := NextID(t.Context(), c.Store(c.Leader()))
	if err != nil || second <= first {
		t.Fatalf("after %d came %d, %v", first, second, err)
	}
}

func TestNoIDWithoutAMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		c.Isolate(0)
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second) // takes no real time
		defer cancel()
		if id, err := NextID(ctx, c.Store(0)); err == nil {
			t.Fatalf("an isolated node returned %d", id)
		}
		c.Heal()
		if _, err := NextID(t.Context(), c.Store(0)); err != nil {
			t.Fatal(err)
		}
	})
}

func TestALostAnswerIsUncertain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		link := c.Link()
		remote := c.ClientWith(client.Options{Dial: link.Dial})
		if _, err := NextID(t.Context(), remote); err != nil { // connects
			t.Fatal(err)
		}
		link.StallAnswers()
		time.AfterFunc(time.Second, link.Break)
		if _, err := remote.Put(t.Context(), []byte("k"), nil); !errors.Is(err, kv.ErrUncertain) {
			t.Fatalf("expected an uncertain outcome, found %v", err)
		}
	})
}

// drawIDs returns a workload that fails the test if IDs don't rise, and counts them.
func drawIDs(t *testing.T, store kv.DB, drawn *atomic.Int64) func(context.Context) {
	last := 0
	return func(ctx context.Context) {
		id, err := NextID(ctx, store)
		if err != nil {
			return // faults make calls fail
		}
		if id <= last {
			t.Errorf("after %d came %d", last, id)
		}
		last = id
		drawn.Add(1)
	}
}

func TestIDsRiseUnderRandomFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		var drawn atomic.Int64
		c.RunFaults(10*time.Second, drawIDs(t, c.Client(), &drawn), drawIDs(t, c.Client(), &drawn))
		if next, err := NextID(t.Context(), c.Store(c.Leader())); err != nil || int64(next) <= drawn.Load() {
			t.Fatalf("after %d IDs came %d, %v", drawn.Load(), next, err)
		}
	})
}

func TestIDsSurviveADeployment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 3, kvtest.Options{Voters: 3})
		blue := c.Replicas()
		first, err := NextID(t.Context(), c.Store(blue[0]))
		if err != nil {
			t.Fatal(err)
		}
		green := c.AddReplicas(3)
		c.StopReplicas(blue...)
		second, err := NextID(t.Context(), c.Store(green[0]))
		if err != nil || second <= first {
			t.Fatalf("after %d came %d, %v", first, second, err)
		}
	})
}

var (
	links   = table.New[string, string]("links")
	reports = stream.New[string]("reports")
)

// nightly appends a report at each midnight in UTC.
func nightly(ctx context.Context, db kv.DB) error {
	return reports.Periodic(ctx, db, "nightly", stream.Every(24*time.Hour), func(tick time.Time) string {
		return tick.Format(time.DateOnly)
	})
}

// skip lets time pass while the three nodes are stopped, which costs no CPU time.
func skip(c *kvtest.Cluster, d time.Duration) {
	for i := range 3 {
		c.Stop(i)
	}
	time.Sleep(d)
	for i := range 3 {
		c.Restart(i)
	}
	c.Leader() // waits for the election
}

func TestANightlyJobAndATTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // The clock starts at midnight on 1 January 2000.
		c := kvtest.New(t, 3)
		serve := func(d time.Duration) { // runs the service for that long
			ctx, cancel := context.WithTimeout(t.Context(), d)
			defer cancel()
			if err := nightly(ctx, c.Store(0)); ctx.Err() == nil {
				t.Fatal(err)
			}
		}
		err := links.On(c.Store(0)).PutWith(t.Context(), "home", "/", table.PutOptions{TTL: 24 * time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		serve(time.Second) // A new job begins with its next tick, so it must have run before.

		skip(c, 24*time.Hour-time.Minute)
		if _, err := links.On(c.Store(0)).Get(t.Context(), "home"); err != nil {
			t.Fatalf("the link expired early: %v", err)
		}
		serve(2 * time.Minute) // across midnight

		if _, err := links.On(c.Store(0)).Get(t.Context(), "home"); !errors.Is(err, kv.ErrNotFound) {
			t.Fatalf("expected an expired link, found %v", err)
		}
		if info, err := c.Store(0).Stream("reports").Info(t.Context()); err != nil || info.Next != 1 {
			t.Fatalf("expected one report, found %d, %v", info.Next, err)
		}
	})
}

func TestMain(m *testing.M) { kvtest.Main(m) }

func TestIDsSurviveSIGKILL(t *testing.T) {
	t.Parallel()
	p := kvtest.NewProcesses(t, 3, kvtest.ProcessOptions{})
	remote := p.Client()
	first, err := NextID(t.Context(), remote)
	if err != nil {
		t.Fatal(err)
	}
	p.Crash(p.Leader())
	if second, err := NextID(t.Context(), remote); err != nil || second <= first {
		t.Fatalf("after %d came %d, %v", first, second, err)
	}
}
