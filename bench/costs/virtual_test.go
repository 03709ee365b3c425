package costs

import (
	"context"
	"flag"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

var minutes = flag.Int("minutes", 1, "for how many virtual minutes each cluster runs")

func period(t *testing.T) time.Duration {
	require.Positive(t, *minutes, "-minutes")
	return time.Duration(*minutes) * time.Minute
}

// countingStorage counts the calls of a storage in two classes, as S3 prices them.
type countingStorage struct {
	archive.Storage
	putsAndLists, others atomic.Int64
}

func (s *countingStorage) Put(ctx context.Context, name string, data []byte) error {
	s.putsAndLists.Add(1)
	return s.Storage.Put(ctx, name, data)
}

func (s *countingStorage) List(ctx context.Context, dir string) ([]string, error) {
	s.putsAndLists.Add(1)
	return s.Storage.List(ctx, dir)
}

func (s *countingStorage) Get(ctx context.Context, name string) ([]byte, error) {
	s.others.Add(1)
	return s.Storage.Get(ctx, name)
}

func (s *countingStorage) Delete(ctx context.Context, name string) error {
	s.others.Add(1)
	return s.Storage.Delete(ctx, name)
}

func TestArchiveRequests(t *testing.T) {
	for _, changes := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			storage := &countingStorage{Storage: archive.Dir(t.TempDir())}
			c := kvtest.NewWith(t, 3, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
				opts.Groups = opts.Groups[:1]
				opts.Archive.Storage = storage
			}})
			time.Sleep(30 * time.Second) // The first backup ends.
			storage.putsAndLists.Store(0)
			storage.others.Store(0)
			for range period(t) / time.Second {
				if changes {
					_, err := c.Store(0).Put(t.Context(), []byte("key"), []byte("value"))
					require.NoError(t, err)
				}
				time.Sleep(time.Second)
			}
			putsAndLists := float64(storage.putsAndLists.Load()) / float64(*minutes)
			all := putsAndLists + float64(storage.others.Load())/float64(*minutes)
			require.Positive(t, all)
			t.Logf("changes: %t; %.0f requests a minute, of which %.0f are PUT or LIST", changes, all, putsAndLists)
		})
	}
}

func TestVirtualTime(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		for _, busy := range []bool{false, true} {
			began := time.Now()
			synctest.Test(t, func(t *testing.T) {
				c := kvtest.New(t, nodes)
				if busy {
					runJobs(t, c.Store(0))
				} else {
					time.Sleep(period(t))
				}
				require.NoError(t, c.Host(0).Ready())
			})
			day := time.Since(began) * (24 * time.Hour / period(t))
			t.Logf("nodes: %d; jobs: %t; a day takes %v", nodes, busy, day.Round(time.Second))
		}
	}
}

// runJobs appends a message twice a minute, for a consumer and for workers.
func runJobs(t *testing.T, db kv.DB) {
	const tickEvery = 30 * time.Second
	ctx, cancel := context.WithTimeout(t.Context(), period(t))
	defer cancel()
	ticks := stream.New[string]("ticks")
	var consumed, worked atomic.Int64
	var services sync.WaitGroup
	run := func(service func() error) {
		services.Go(func() {
			err := service()
			assert.Error(t, ctx.Err(), "a service has ended early: %v", err)
		})
	}
	run(func() error {
		return ticks.Periodic(ctx, db, "clock", stream.Every(tickEvery), func(at time.Time) string {
			return fmt.Sprint(at.Unix())
		})
	})
	run(func() error {
		return stream.Consume(ctx, db, "ticks", "consumer", func(*kv.Tx, stream.Message) error {
			consumed.Add(1)
			return nil
		})
	})
	run(func() error {
		return ticks.Work(ctx, db, "workers", stream.WorkOptions{}, func(context.Context, stream.Job[string]) error {
			worked.Add(1)
			return nil
		})
	})
	services.Wait()
	due := int64(period(t) / tickEvery)
	require.InDelta(t, due, consumed.Load(), 1)
	require.InDelta(t, due, worked.Load(), 1)
}
