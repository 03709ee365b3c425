package integration_test

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/diagnosis"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// throttledDisk delays the flushes of the logs. Other files are flushed under locks, which would stop virtual time.
type throttledDisk struct {
	vfs.FS
	slow *atomic.Bool
}

func (d throttledDisk) Open(name string) (vfs.File, error) {
	f, err := d.FS.Open(name)
	if err != nil || !strings.HasSuffix(name, ".seg") {
		return f, err
	}
	return throttledFile{f, d.slow}, nil
}

type throttledFile struct {
	vfs.File
	slow *atomic.Bool
}

func (f throttledFile) Datasync() error {
	if f.slow.Load() {
		time.Sleep(2 * time.Second)
	}
	return f.File.Datasync()
}

func TestSlowDisksAreOneProblemAndStopNoWork(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var slow atomic.Bool
		c := kvtest.NewWith(t, 3, kvtest.Options{Seed: 1, Configure: func(_ int, o *kv.HostOptions) {
			o.Node.FS = throttledDisk{o.Node.FS, &slow}
		}})
		problems := func() []model.Problem {
			var answers []diagnosis.Answer
			for i := range c.Size() {
				status := model.NodeStatus{ID: string(c.ID(i)), Problems: c.Host(i).Problems()}
				answers = append(answers, diagnosis.Answer{Status: status})
			}
			return diagnosis.Merge(answers)
		}
		var running sync.WaitGroup
		defer running.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		db, jobs, log := c.Store(1), stream.New[int]("jobs"), slog.New(slog.DiscardHandler)
		write := func(count int) {
			for i := range count {
				require.NoError(t, kv.Update(ctx, db, func(tx *kv.Tx) error {
					jobs.Append(tx, i)
					return nil
				}))
			}
		}
		time.Sleep(5 * time.Second) // The cluster finishes its start.
		write(100)
		term := db.Group().Role().Term
		slow.Store(true)

		var worked, consumed, led atomic.Int64
		running.Go(func() {
			_ = jobs.Work(ctx, db, "w", stream.WorkOptions{Logger: log}, func(context.Context, stream.Job[int]) error {
				worked.Add(1)
				return nil
			})
		})
		running.Go(func() {
			_ = stream.ConsumeWith(ctx, db, "jobs", "c", stream.Options{Logger: log}, func(*kv.Tx, stream.Message) error {
				consumed.Add(1)
				return nil
			})
		})
		running.Go(func() {
			_ = coord.WhileLeaderWith(ctx, db, "l", coord.LeaderOptions{Logger: log}, func(ctx context.Context, _ coord.Token) {
				led.Add(1)
				<-ctx.Done()
			})
		})
		write(25)
		require.Equal(t, term, db.Group().Role().Term)
		require.Greater(t, worked.Load(), int64(50))
		require.Greater(t, consumed.Load(), int64(50))
		require.EqualValues(t, 1, led.Load())
		found := problems()
		require.Len(t, found, 1)
		require.Equal(t, diagnosis.DiskSlow, found[0].Code)
		require.Len(t, found[0].Nodes, 3)

		slow.Store(false)
		write(10)
		time.Sleep(10 * time.Second)
		require.Empty(t, problems())
	})
}
