package main

import (
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

// service runs replicas of the program, and collects their logs.
type service struct {
	*kvtest.Cluster
	t        *testing.T
	stopWork map[int]func()
	orders   int
	// slow limits each connection between the replicas to 100 KB/s, and reads of the archive to half of that.
	slow atomic.Bool

	mu  sync.Mutex
	log strings.Builder
}

func startService(t *testing.T) *service {
	s := &service{t: t, stopWork: map[int]func(){}}
	before := slog.Default()
	t.Cleanup(func() { slog.SetDefault(before) })
	slog.SetDefault(slog.New(slog.NewTextHandler(s, nil))) // The workers log there.
	backups := slowStorage{archive.Dir(t.TempDir()), &s.slow, make(chan struct{}, 1)}
	s.Cluster = kvtest.NewWith(t, 3, kvtest.Options{Voters: 3, Configure: func(_ int, opts *kv.HostOptions) {
		opts.Archive = kv.ArchiveOptions{Storage: backups, Keep: 7 * 24 * time.Hour, RestoreIfEmpty: true}
		opts.Node.Logger = slog.Default()
		opts.Node.TickInterval = 25 * time.Millisecond
		opts.Node.Transport = slowTransport{opts.Node.Transport.(*transport.TCP), &s.slow}
		opts.Groups[0].SegmentSize = 1 << 18
		opts.Groups[0].ImageEveryBytes = 1 << 18
		opts.Groups[0].KeepBytes = 1
	}})
	s.start(s.Replicas()...)
	return s
}

func (s *service) Write(line []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.Write(line)
}

func (s *service) logged(pattern string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return regexp.MustCompile(".*("+pattern+").*\n").FindAllString(s.log.String(), -1)
}

// start starts the workers of running replicas, and places an order at each once it is ready.
func (s *service) start(replicas ...int) {
	for _, i := range replicas {
		s.startWork(i)
		s.orders++
		require.NoError(s.t, place(s.t.Context(), s.Store(i), fmt.Sprint(s.orders), "apples"))
	}
}

func (s *service) startWork(replicas ...int) {
	for _, i := range replicas {
		ctx, cancel := context.WithCancel(s.t.Context())
		var prepared atomic.Bool
		var working sync.WaitGroup
		working.Go(func() { _ = work(ctx, s.Store(i), &prepared) })
		s.stopWork[i] = func() {
			cancel()
			working.Wait()
		}
		ready := func() bool { return prepared.Load() && s.Host(i).Ready() == nil }
		require.Eventually(s.t, ready, time.Minute, 100*time.Millisecond)
	}
}

func (s *service) stop(replicas ...int) {
	var stops sync.WaitGroup
	for _, i := range replicas {
		stops.Go(func() {
			s.stopWork[i]()
			s.StopReplicas(i)
		})
	}
	stops.Wait()
}

type slowTransport struct {
	*transport.TCP
	slow *atomic.Bool
}

func (s slowTransport) Send(to node.NodeID, class transport.Class, frames []transport.Frame) error {
	if !s.slow.Load() {
		return s.TCP.Send(to, class, frames)
	}
	for i, f := range frames {
		for _, part := range f.Body {
			time.Sleep(time.Duration(len(part)) * 10 * time.Microsecond)
		}
		if err := s.TCP.Send(to, class, frames[i:i+1]); err != nil {
			return err
		}
	}
	return nil
}

type slowStorage struct {
	archive.Storage
	slow *atomic.Bool
	// reading makes concurrent reads share the rate.
	reading chan struct{}
}

func (s slowStorage) Get(ctx context.Context, name string) ([]byte, error) {
	data, err := s.Storage.Get(ctx, name)
	if s.slow.Load() {
		s.reading <- struct{}{}
		time.Sleep(time.Duration(len(data)) * 20 * time.Microsecond)
		<-s.reading
	}
	return data, err
}

const alarming = "level=WARN|level=ERROR| group=.* group="

func TestAHealthyServiceLogsNoWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startService(t)
		for _, i := range s.Replicas() { // as in a StatefulSet
			s.stop(i)
			time.Sleep(15 * time.Second)
			s.Restart(i)
			s.start(i)
		}
		for _, i := range s.Replicas() { // as in a Deployment
			s.start(s.AddReplicas(1)...)
			s.stop(i)
		}
		s.start(s.AddReplicas(2)...)
		s.stop(s.Replicas()[:2]...)
		time.Sleep(70 * time.Second)
		s.stop(s.Replicas()...)
		require.Empty(t, s.logged(alarming))
	})
}

func TestTheLastReplicaToStopLogsNoWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startService(t)
		time.Sleep(10 * time.Second)
		s.stopWork[2]()
		s.stop(0, 1)
		time.Sleep(3 * time.Second) // The program finishes its requests.
		s.stop(2)
		require.Empty(t, s.logged(alarming))
	})
}

func TestReplicasThatStopInTurnLogNoWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startService(t)
		for _, i := range s.Replicas() {
			s.stop(i)
		}
		require.Empty(t, s.logged(alarming))
	})
}

func TestAVoterThatStaysAwayIsMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startService(t)
		s.stop(2)
		time.Sleep(70 * time.Second)
		require.NotEmpty(t, s.logged("level=WARN.*no_margin"))
		s.stop(s.Replicas()...)
	})
}

func TestASlowJoinShowsItsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startService(t)
		for i := range 90 {
			require.NoError(t, place(t.Context(), s.Store(0), fmt.Sprint("large-", i), strings.Repeat("x", 20_000)))
		}
		time.Sleep(20 * time.Second)
		require.NotEmpty(t, s.logged("log trimmed"))
		s.slow.Store(true)
		s.start(s.AddReplicas(1)...)
		s.slow.Store(false)
		require.NotEmpty(t, s.logged(`receiving a snapshot, [0-9.]+ of [0-9.]+ MiB`), s.logged("not ready"))
		require.Empty(t, s.logged(alarming))
		s.stop(s.Replicas()...)
	})
}

func TestASlowRestoreShowsItsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startService(t)
		for i := range 40 {
			require.NoError(t, place(t.Context(), s.Store(0), fmt.Sprint("large-", i), strings.Repeat("x", 20_000)))
			time.Sleep(time.Second) // so that the archive has several files
		}
		s.stop(s.Replicas()...)
		s.slow.Store(true)
		s.AddReplicas(3)
		require.NotEmpty(t, s.logged(`verifying group kv, [0-9.]+ of [0-9.]+ MiB`), s.logged("not ready|restor"))
	})
}
