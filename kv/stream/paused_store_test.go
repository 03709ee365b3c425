package stream_test

import (
	"context"
	"iter"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// pauseStore writes the key with which a copy begins.
func (f fixture) pauseStore() {
	_, err := f.db.Put(f.ctx, []byte(consumerkeys.StorePausedKey), nil)
	require.NoError(f, err)
}

func (f fixture) resumeAll() (wasPaused bool) {
	wasPaused, err := stream.ResumeAll(f.ctx, f.db)
	require.NoError(f, err)
	return wasPaused
}

// countJobs starts workers that count their jobs.
func (f fixture) countJobs(name string, opts stream.WorkOptions) (jobs *atomic.Int64, stop func()) {
	jobs = new(atomic.Int64)
	if opts.Logger == nil {
		opts.Logger = quiet
	}
	return jobs, f.background(func(ctx context.Context) error {
		return ints.Work(ctx, f.db, name, opts, func(context.Context, intJob) error {
			jobs.Add(1)
			return nil
		})
	})
}

func (f fixture) awaitCount(n *atomic.Int64, atLeast int64) {
	f.Helper()
	f.eventually(func() bool { return n.Load() >= atLeast }, func() any { return n.Load() })
}

// lineLog keeps what a logger writes.
type lineLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lineLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lineLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func TestNothingRunsOrWritesInAPausedStoreUntilItIsResumed(t *testing.T) {
	both(t, func(f fixture) {
		first, stop := f.countJobs("held", stream.WorkOptions{})
		f.enqueue(0, 1)
		f.awaitCount(first, 1)
		require.NoError(f, stream.Pause(f.ctx, f.db, "in", "held"))
		stop()
		f.pauseStore()

		var log lineLog
		held, _ := f.countJobs("held", stream.WorkOptions{})
		fresh, _ := f.countJobs("fresh", stream.WorkOptions{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		atEnd, _ := f.countJobs("at-end", stream.WorkOptions{StartAtEnd: true})
		var consumed atomic.Int64
		f.start(stream.Options{}, func(*kv.Tx, stream.Message) error {
			consumed.Add(1)
			return nil
		})
		f.background(func(ctx context.Context) error {
			return stream.New[int]("ticks").Periodic(ctx, f.db, "p", stream.Every(time.Minute),
				func(time.Time) int { return 0 })
		})
		time.Sleep(time.Minute)
		f.enqueue(1, 2)
		_, before, err := consumerkeys.StorePaused(f.ctx, f.db)
		require.NoError(f, err)
		time.Sleep(10 * time.Minute)
		_, after, err := consumerkeys.StorePaused(f.ctx, f.db)
		require.NoError(f, err)
		require.Equal(f, before, after)
		require.Zero(f, held.Load()+fresh.Load()+atEnd.Load()+consumed.Load())
		require.Empty(f, f.messages("ticks"))
		require.Equal(f, 1, strings.Count(log.String(), "\n"))
		require.Contains(f, log.String(), "stream resume --all")
		require.Len(f, f.consumers("in"), 2)
		for _, c := range f.consumers("in") {
			require.True(f, c.Paused, c.Name)
			require.Zero(f, c.Instances, c.Name)
		}

		require.True(f, f.resumeAll())
		f.awaitCount(fresh, 2)
		f.awaitCount(&consumed, 2)
		f.eventually(func() bool { return len(f.messages("ticks")) > 0 }, func() any { return "no tick" })
		f.awaitCount(atEnd, 1)
		require.EqualValues(f, 1, atEnd.Load())
		require.Zero(f, held.Load())
		for _, c := range f.consumers("in") {
			require.Equal(f, c.Name == "held", c.Paused, c.Name)
		}
		require.False(f, f.resumeAll())
	})
}

func TestThePauseOfAStoreHoldsWorkersWithOnlyTheRightsOfAConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := kvtest.New(t, 1)
		f := fixture{t, t.Context(), cluster.Store(0)}
		role := access.Role{Name: "worker", Rules: []access.Rule{
			{Rights: access.Read, From: []byte("in"), To: []byte("in\x00")},
			{Rights: access.Read | access.Write, From: []byte("@consumers/in@c/"), To: []byte("@consumers/in@c0")},
			{Rights: access.Lease},
		}}
		_, err := cluster.Store(0).ChangeAccess(f.ctx, 0, access.SetRole(role),
			access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}),
			access.SetUser(access.User{Name: "ann", Roles: []string{role.Name}}),
			access.SetToken(access.Token{User: "ann", Hash: access.HashToken("secret")}))
		require.NoError(t, err)
		ann := fixture{t, f.ctx, cluster.ClientWith(client.Options{Token: "secret"})}
		f.enqueue(0, 1)
		f.pauseStore()
		jobs, _ := ann.countJobs("c", stream.WorkOptions{})
		time.Sleep(time.Minute)
		require.Zero(t, jobs.Load())
		_, err = stream.ResumeAll(f.ctx, ann.db)
		require.ErrorIs(t, err, client.ErrDenied)
		_, err = ann.db.Range(f.ctx, kv.RangeOptions{Prefix: []byte(consumerkeys.StorePausedKey)})
		require.ErrorIs(t, err, client.ErrDenied)
		f.resumeAll()
		f.awaitCount(jobs, 1)
	})
}

func TestAPausedCallEndsWhenItsStoreCloses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := kvtest.New(t, 1)
		f := fixture{t, t.Context(), cluster.Store(0)}
		f.pauseStore()
		ended := make(chan error)
		go func() { ended <- ints.Work(f.ctx, f.db, "w", stream.WorkOptions{Logger: quiet}, commitJob) }()
		go func() { ended <- stream.ConsumeWith(f.ctx, f.db, "in", "c", stream.Options{Logger: quiet}, forward) }()
		time.Sleep(time.Minute)
		cluster.Stop(0)
		require.ErrorIs(t, <-ended, kv.ErrClosed)
		require.ErrorIs(t, <-ended, kv.ErrClosed)
	})
}

// resumedBeforeWatch is a store whose pause ends just before a call begins to watch it.
type resumedBeforeWatch struct {
	kv.DB
	resume func()
}

func (r resumedBeforeWatch) Watch(ctx context.Context, opts kv.WatchOptions) iter.Seq2[kv.WatchBatch, error] {
	if string(opts.From) == consumerkeys.StorePausedKey {
		r.resume()
	}
	return r.DB.Watch(ctx, opts)
}

func TestWorkersNoticeAResumeBetweenTheirReadAndTheirWatch(t *testing.T) {
	embedded(t, func(f fixture) {
		f.enqueue(0, 1)
		f.pauseStore()
		late := fixture{f.T, f.ctx, resumedBeforeWatch{f.db, func() { f.resumeAll() }}}
		jobs, _ := late.countJobs("c", stream.WorkOptions{})
		f.awaitCount(jobs, 1)
	})
}
