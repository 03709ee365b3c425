package server_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"testing/synctest"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// These tests run in virtual time, so they can tell a part that is sent at once from one that waits
// for a timer.

const (
	// promptly is many round trips, and much less than quietInterval.
	promptly = 50 * time.Millisecond
	// quietInterval is the default of Options.QuietInterval.
	quietInterval = 2 * time.Second
)

func smallSegments(_ int, opts *kv.HostOptions) {
	for i := range opts.Groups {
		opts.Groups[i].SegmentSize = 1 << 16
	}
}

func connectTo(t *testing.T, c *kvtest.Cluster, i int) *rpc.Conn {
	conn, err := rpc.Dial(t.Context(), c.Address(i), rpc.ConnOptions{Dial: c.Link().Dial})
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn
}

// streamFrom opens a stream at a node.
func streamFrom(
	t *testing.T, c *kvtest.Cluster, i int, group string, verb rpc.Verb, args rpc.Message,
) *rpc.Stream {
	s, err := connectTo(t, c, i).Stream(t.Context(), group, verb, args)
	require.NoError(t, err)
	return s
}

// arrives reports whether the next part arrives within a time.
func arrives(t *testing.T, s *rpc.Stream, within time.Duration, part rpc.Message) bool {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), within)
	defer cancel()
	err := s.Next(ctx, part)
	if errors.Is(err, context.DeadlineExceeded) {
		return false
	}
	require.NoError(t, err)
	return true
}

// store is the store of a cluster with one node.
type store struct {
	t *testing.T
	c *kvtest.Cluster
}

func withOneNode(t *testing.T, test func(*testing.T, store)) {
	synctest.Test(t, func(t *testing.T) { test(t, store{t, kvtest.New(t, 1)}) })
}

func (s store) put(key string, size int) uint64 {
	revision, err := s.c.Store(0).Put(s.t.Context(), b(key), make([]byte, size))
	require.NoError(s.t, err)
	return uint64(revision)
}

func (s store) watch(args rpc.WatchArgs) *rpc.Stream {
	return streamFrom(s.t, s.c, 0, "kv", rpc.VerbWatch, &args)
}

// expect requires that a part arrives in time, with changes of the given revisions.
func (s store) expect(stream *rpc.Stream, within time.Duration, upTo uint64, revisions ...uint64) {
	s.t.Helper()
	var part rpc.WatchPart
	require.True(s.t, arrives(s.t, stream, within, &part), "no part up to revision %d", upTo)
	var got []uint64
	for _, e := range part.Events {
		got = append(got, uint64(e.Item.ModRevision))
		require.Nil(s.t, e.Previous)
	}
	require.Equal(s.t, revisions, got)
	require.Equal(s.t, upTo, part.Revision)
}

func TestAWatchGetsItsRangeFromItsRevisionWithoutDelay(t *testing.T) {
	withOneNode(t, func(t *testing.T, s store) {
		for _, key := range []string{"b", "b", "a", "c"} {
			s.put(key, 1)
		}
		past := s.watch(rpc.WatchArgs{From: b("b"), To: b("c"), Revision: 2})
		future := s.watch(rpc.WatchArgs{From: b("b"), To: b("c"), Revision: 6})
		s.expect(past, promptly, 4, 2)
		require.False(t, arrives(t, future, promptly, &rpc.WatchPart{}))
		s.expect(past, promptly, s.put("b", 1), 5)
		s.expect(past, promptly, s.put("b", 1), 6)
		s.expect(future, promptly, 6, 6)
	})
}

func TestAWatchContinuesAtOnceWhenItsClientReadsAgain(t *testing.T) {
	withOneNode(t, func(t *testing.T, s store) {
		stream := s.watch(rpc.WatchArgs{Revision: s.put("k", 1)})
		const last = 60
		for s.put("k", 1) < last {
			time.Sleep(5 * time.Millisecond)
		}
		for next := model.Revision(1); next <= last; {
			var part rpc.WatchPart
			require.True(t, arrives(t, stream, promptly, &part), "revision %d", next)
			for _, e := range part.Events {
				require.Equal(t, next, e.Item.ModRevision)
				next++
			}
		}
	})
}

// A client resumes after the last revision that a part has named.
func TestOnlyTheLastPartOfARevisionNamesIt(t *testing.T) {
	withOneNode(t, func(t *testing.T, s store) {
		const keys, size = 100, 32 << 10
		for i := range keys {
			s.put(fmt.Sprint(1000+i), size)
		}
		_, err := s.c.Store(0).Txn(t.Context(), model.Do(model.DeletePrefix(b("1"))))
		require.NoError(t, err)
		stream := s.watch(rpc.WatchArgs{Revision: keys + 1, Previous: true})
		for seen := 0; seen < keys; {
			var part rpc.WatchPart
			require.True(t, arrives(t, stream, promptly, &part))
			require.LessOrEqual(t, len(part.Events)*size, 1<<20+size)
			for _, e := range part.Events {
				require.Equal(t, fmt.Sprint(1000+seen), string(e.Item.Key))
				seen++
			}
			require.Equal(t, seen == keys, part.Revision != 0)
		}
	})
}

// Without that, a watch could not resume elsewhere once the history is compacted past its revision.
func TestAnIdleWatchIsToldHowFarTheStoreIs(t *testing.T) {
	withOneNode(t, func(t *testing.T, s store) {
		putOthers := func(n int) (revision uint64) {
			for range n {
				revision = s.put("other", 1)
			}
			return revision
		}
		newest := putOthers(10)
		plain := s.watch(rpc.WatchArgs{To: b("a"), Revision: 1})
		progress := s.watch(rpc.WatchArgs{To: b("a"), Revision: 1, Progress: true})
		s.expect(plain, promptly, newest)
		s.expect(progress, promptly, newest)

		s.expect(progress, quietInterval+promptly, putOthers(1))
		require.False(t, arrives(t, plain, 2*quietInterval, &rpc.WatchPart{}), "it is in the newer half of the history")
		require.False(t, arrives(t, progress, promptly, &rpc.WatchPart{}), "nothing has changed")
		s.expect(plain, quietInterval+promptly, putOthers(12))

		newest = putOthers(4)
		require.NoError(t, s.c.Store(0).Compact(t.Context(), model.Revision(newest-4)))
		s.expect(plain, quietInterval+promptly, newest)
	})
}

func TestAFollowedLogSendsCommittedEntriesOnlyAndWithoutDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 3, kvtest.Options{Seed: 1, Configure: smallSegments})
		leader := c.LeaderOf("log")
		conn := connectTo(t, c, leader)
		appendWith := func(ack node.Ack) uint64 {
			var at rpc.AppendResult
			args := &rpc.AppendArgs{Body: b("entry"), Ack: uint8(ack)}
			require.NoError(t, conn.Call(t.Context(), "log", rpc.VerbAppend, args, &at))
			return at.Index
		}
		appendEntry := func() uint64 { return appendWith(node.AckQuorum) }
		first := appendEntry()
		oneByOne := &rpc.LogFollowArgs{From: first, MaxBytes: 1}
		stream := streamFrom(t, c, leader, "log", rpc.VerbLogFollow, oneByOne)
		expect := func(index uint64) {
			t.Helper()
			var part rpc.LogPart
			require.True(t, arrives(t, stream, promptly, &part), "entry %d", index)
			require.Len(t, part.Records, 1)
			require.Equal(t, index, part.Records[0].Index)
			require.GreaterOrEqual(t, part.Commit, index)
		}
		expect(first)
		expect(appendEntry())
		for range 40 { // more than the client has granted
			appendEntry()
		}
		for i := range uint64(40) {
			expect(first + 2 + i)
		}

		c.Isolate(leader)
		lost := appendWith(node.AckLeader)
		late := streamFrom(t, c, leader, "log", rpc.VerbLogFollow, &rpc.LogFollowArgs{From: lost})
		require.False(t, arrives(t, late, promptly, &rpc.LogPart{}))
		require.False(t, arrives(t, stream, promptly, &rpc.LogPart{}))
	})
}
