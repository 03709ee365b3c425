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
