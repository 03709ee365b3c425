package streams_test

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// logSuite is a cluster, and one way to reach its logs.
type logSuite struct {
	*testing.T
	cluster *kvtest.Cluster
	open    func(name string) model.Log
	log     model.Log
	close   func()
}

// TestLogConformance runs the same cases on the embedded log and on the remote one.
func TestLogConformance(t *testing.T) {
	embedded := func(i int) func(*logSuite) {
		return func(s *logSuite) {
			s.open = func(name string) model.Log { return s.cluster.Host(i).Log(name) }
			s.close = func() { s.cluster.Stop(i) }
		}
	}
	remote := func(s *logSuite) {
		c := s.cluster.Client()
		s.open = func(name string) model.Log { return c.Log(name) }
		s.close = func() { require.NoError(s, c.Close()) }
	}
	for name, connect := range map[string]func(*logSuite){
		"leader": embedded(0), "follower": embedded(1), "remote": remote,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := &logSuite{T: t, cluster: kvtest.New(t, 3)}
				connect(s)
				s.log = s.open("log")
				s.appendsAndGets()
				s.appendsBatches()
				s.refusesInvalidCalls()
				s.follows()
				s.trims()
				s.followsAcrossAFailover()
				s.endsWhenClosed()
			})
		})
	}
}

func (s *logSuite) add(body string) kv.Index {
	at, err := s.log.Append(s.Context(), []byte(body))
	require.NoError(s, err)
	return at.Index
}

// read returns the bodies of the next n records, and the error that came first instead.
func (s *logSuite) read(ctx context.Context, opts kv.FollowOptions, n int) (bodies []string, _ error) {
	for r, err := range s.log.Records(ctx, opts) {
		if err != nil {
			return bodies, err
		}
		if bodies = append(bodies, string(r.Body)); len(bodies) == n {
			break
		}
		clear(r.Body) // it is the caller's
	}
	return bodies, nil
}

func (s *logSuite) appendsAndGets() {
	for _, ack := range []kv.Ack{kv.AckLeader, kv.AckQuorum, kv.AckAll} {
		at, err := s.log.AppendWith(s.Context(), []byte("entry"), kv.AppendOptions{Ack: ack})
		require.NoError(s, err)
		require.Equal(s, ack, at.Ack)
		require.EqualValues(s, 72, at.Length)
		time.Sleep(time.Second) // with AckLeader it is committed later
		for range 2 {
			r, err := s.log.Get(s.Context(), at.Index)
			require.NoError(s, err)
			require.WithinDuration(s, time.Now(), r.Time, 2*time.Second)
			require.Equal(s, kv.Record{Index: at.Index, Term: at.Term, Kind: kv.KindData, Position: at.Position,
				Time: r.Time, Body: []byte("entry")}, r)
			clear(r.Body) // it is the caller's
		}
	}
	r, err := s.log.Get(s.Context(), s.add(""))
	require.NoError(s, err)
	require.Empty(s, r.Body)

	elsewhere, err := s.cluster.Log(0).Append(s.Context(), []byte("by the leader"))
	require.NoError(s, err)
	_, err = s.log.Get(s.Context(), elsewhere.Index)
	require.NoError(s, err, "every replica finds an acknowledged entry at once")
	_, err = s.log.Get(s.Context(), elsewhere.Index+1)
	require.ErrorIs(s, err, kv.ErrNoEntry)
}

func (s *logSuite) appendsBatches() {
	for _, bodies := range [][][]byte{{[]byte("one")}, {[]byte("a"), []byte("bb"), bytes.Repeat([]byte("c"), 100)}} {
		places, err := s.log.AppendBatch(s.Context(), bodies, kv.AppendOptions{})
		require.NoError(s, err)
		require.Len(s, places, len(bodies))
		for i, at := range places {
			require.Equal(s, places[0].Index+kv.Index(i), at.Index)
			r, err := s.log.Get(s.Context(), at.Index)
			require.NoError(s, err)
			require.Equal(s, bodies[i], r.Body)
			require.Equal(s, at.Position, r.Position)
		}
	}
}

func (s *logSuite) refusesInvalidCalls() {
	ctx, before := s.Context(), s.add("before")
	field := func(_ any, err error) string {
		invalid, ok := errors.AsType[*kv.InvalidError](err)
		require.True(s, ok, "%v", err)
		return invalid.Field
	}
	require.Equal(s, "index", field(s.log.Get(ctx, 0)))
	require.Equal(s, "ack", field(s.log.AppendWith(ctx, nil, kv.AppendOptions{Ack: 9})))
	require.Equal(s, "entries", field(s.log.AppendBatch(ctx, nil, kv.AppendOptions{})))
	require.Equal(s, "entries", field(s.log.AppendBatch(ctx, make([][]byte, 1<<15+1), kv.AppendOptions{})))
	require.Equal(s, "group", field(s.open("kv").Append(ctx, nil)))
	require.Equal(s, "group", field(nil, s.open("kv").Trim(ctx, 1)))

	large := make([]byte, 1<<18)
	_, err := s.log.Append(ctx, large)
	require.ErrorIs(s, err, kv.ErrTooLarge)
	_, err = s.log.AppendBatch(ctx, [][]byte{nil, large}, kv.AppendOptions{})
	require.ErrorIs(s, err, kv.ErrTooLarge)
	require.ErrorIs(s, s.log.Trim(ctx, before+2), kv.ErrNoEntry)

	missing := s.open("missing")
	_, err = missing.Append(ctx, nil)
	require.ErrorIs(s, err, kv.ErrNoGroup)
	_, err = missing.Get(ctx, 1)
	require.ErrorIs(s, err, kv.ErrNoGroup)
	require.ErrorIs(s, missing.Trim(ctx, 1), kv.ErrNoGroup)
	for _, err = range missing.Records(ctx, kv.FollowOptions{}) {
		require.ErrorIs(s, err, kv.ErrNoGroup)
	}

	canceled, cancel := context.WithCancel(ctx)
	cancel()
	_, err = s.log.Append(canceled, nil)
	require.ErrorIs(s, err, context.Canceled)
	require.NotErrorIs(s, err, kv.ErrUncertain)
	require.Equal(s, before+1, s.add("after"), "nothing was appended")
}

func (s *logSuite) follows() {
	from := s.add("old")
	time.AfterFunc(5*time.Second, func() {
		_, _ = s.cluster.Log(2).Append(s.Context(), []byte("new"))
	})
	for range 2 {
		ctx, cancel := context.WithTimeout(s.Context(), 10*time.Second)
		bodies, err := s.read(ctx, kv.FollowOptions{From: from}, 3)
		cancel()
		require.Equal(s, []string{"old", "new"}, bodies)
		require.ErrorIs(s, err, context.DeadlineExceeded)
	}
	bodies, err := s.read(s.Context(), kv.FollowOptions{}, 1)
	require.NoError(s, err)
	require.Equal(s, []string{"entry"}, bodies)
	for r, err := range s.log.Records(s.Context(), kv.FollowOptions{AllKinds: true}) {
		require.NoError(s, err)
		require.EqualValues(s, 1, r.Index)
		require.NotEqual(s, kv.KindData, r.Kind)
		break
	}
}

func (s *logSuite) trims() {
	ctx := s.Context()
	gone, kept := s.add("gone"), s.add("kept")
	for _, first := range []kv.Index{0, 1, kept, kept, gone} {
		require.NoError(s, s.log.Trim(ctx, first))
	}
	require.Equal(s, kept+3, s.add("next"), "only one of these trims wrote its two entries")
	time.Sleep(time.Second) // a client would find the entry on a replica that lags
	record, err := s.log.Get(ctx, kept)
	require.NoError(s, err)
	want := &kv.CompactedError{FirstIndex: kept, FirstPosition: record.Position}
	_, ofGet := s.log.Get(ctx, gone)
	_, ofRecords := s.read(ctx, kv.FollowOptions{From: gone}, 1)
	for _, err := range []error{ofGet, ofRecords} {
		require.ErrorIs(s, err, kv.ErrCompacted)
		found, _ := errors.AsType[*kv.CompactedError](err)
		require.Equal(s, want, found)
	}
	bodies, err := s.read(ctx, kv.FollowOptions{From: kept}, 2)
	require.NoError(s, err)
	require.Equal(s, []string{"kept", "next"}, bodies)
	bodies, err = s.read(ctx, kv.FollowOptions{}, 2)
	require.NoError(s, err)
	require.Equal(s, []string{"kept", "next"}, bodies, "the zero options begin at the oldest entry")

	end := s.add("last") + 1
	require.NoError(s, s.log.Trim(ctx, end), "all of it")
	s.add("again")
	bodies, err = s.read(ctx, kv.FollowOptions{From: end}, 1)
	require.NoError(s, err)
	require.Equal(s, []string{"again"}, bodies)
}

func (s *logSuite) followsAcrossAFailover() {
	var bodies []string
	for r, err := range s.log.Records(s.Context(), kv.FollowOptions{From: s.add("first leader")}) {
		require.NoError(s, err)
		if bodies = append(bodies, string(r.Body)); len(bodies) == 2 {
			break
		}
		s.cluster.SetLeader(2)
		s.cluster.Crash(2)
		s.cluster.LeaderOf("log")
		s.add("next leader")
	}
	require.Equal(s, []string{"first leader", "next leader"}, bodies)
}

func (s *logSuite) endsWhenClosed() {
	last, ended := s.add("last"), make(chan error)
	go func() {
		_, err := s.read(s.Context(), kv.FollowOptions{From: last + 100}, 1)
		ended <- err
	}()
	time.Sleep(time.Second)
	s.close()
	require.ErrorIs(s, <-ended, kv.ErrClosed)
	_, err := s.log.Append(s.Context(), nil)
	require.ErrorIs(s, err, kv.ErrClosed)
	_, err = s.log.Get(s.Context(), last)
	require.ErrorIs(s, err, kv.ErrClosed)
	require.ErrorIs(s, s.log.Trim(s.Context(), last), kv.ErrClosed)
}
