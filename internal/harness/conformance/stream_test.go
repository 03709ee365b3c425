package conformance

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// onEachStream runs a test on the stream "s" of each implementation.
func onEachStream(t *testing.T, nodes int, test func(s subject, stream *kv.Stream)) {
	onEach(t, nodes, func(s subject, _ *kvtest.Link) {
		if session, ok := s.db.(*coord.Session); ok {
			if _, ok := session.Store.(kv.DB); !ok {
				_, err := session.Stream("s").Info(s.ctx)
				require.ErrorIs(s, err, model.ErrUnsupported)
				s.db = sessionOn(s.T, s.cluster.Store(0))
			}
		}
		test(s, s.db.Stream("s"))
	})
}

func (s subject) append(stream string, bodies ...string) {
	s.Helper()
	require.NoError(s, kv.Update(s.ctx, s.db, func(tx *kv.Tx) error {
		for _, body := range bodies {
			tx.Append(stream, b(body))
		}
		return nil
	}))
}

// page returns the messages of the stream "s" as "offset=body", and the page's next offset.
func (s subject) page(opts kv.StreamReadOptions) string {
	s.Helper()
	page, err := s.db.ReadStream(s.ctx, "s", opts)
	require.NoError(s, err)
	text := ""
	for _, m := range page.Messages {
		text += fmt.Sprintf("%d=%s ", m.Offset, m.Body)
	}
	return fmt.Sprint(text, "next ", page.Next)
}

// later executes an operation on the embedded store of the last node after a delay.
func (s subject) later(delay time.Duration, op kv.Op) {
	stores := s.replicas()
	store := stores[len(stores)-1]
	done := make(chan struct{})
	s.Cleanup(func() { <-done })
	time.AfterFunc(delay, func() {
		defer close(done)
		_, err := store.Txn(context.Background(), kv.Do(op))
		assert.NoError(s, err)
	})
}

func TestAStreamReturnsWhatWasAppended(t *testing.T) {
	onEachStream(t, 1, func(s subject, stream *kv.Stream) {
		_, err := stream.Info(s.ctx)
		require.ErrorIs(s, err, kv.ErrNoStream)
		sent := kv.Message{Key: b("k"), Headers: []kv.Header{{Name: "h", Value: "1"}, {Name: "h"}}, Body: b("first")}
		began := time.Now()
		for want, m := range []kv.Message{sent, {}} {
			offset, err := stream.AppendMessage(s.ctx, m)
			require.NoError(s, err)
			require.EqualValues(s, want, offset)
		}
		for range 2 {
			page, err := stream.Read(s.ctx, kv.StreamReadOptions{})
			require.NoError(s, err)
			require.Len(s, page.Messages, 2)
			got, want := page.Messages[0], sent
			require.WithinRange(s, got.Time, began, time.Now())
			want.Stream, want.Revision, want.Time = "s", page.Messages[1].Revision-1, got.Time
			want.Store = cmp.Or(s.cluster.Host(0).Store("placed"), s.cluster.Store(0)).Group().Name()
			require.Equal(s, want, got)
			require.Empty(s, page.Messages[1].Body)
			require.Equal(s, kv.StreamInfo{Name: "s", Generation: page.Info.Generation, Next: 2,
				Bytes: uint64(sent.Size() + kv.Message{}.Size())}, page.Info)
			_ = append(got.Key, "XXXXXXXXXXXXXXXX"...)
			require.Equal(s, "first", string(got.Body))
			clear(got.Body) // It is the caller's.
			time.Sleep(time.Minute)
		}

		s.append("s", "c", "d", "e")
		require.Equal(s, "2=c 3=d next 4", s.page(kv.StreamReadOptions{Offset: 2, Limit: 2}))
		require.Equal(s, "3=d next 4", s.page(kv.StreamReadOptions{Offset: 3, MaxBytes: 1}))
		require.Equal(s, "next 5", s.page(kv.StreamReadOptions{Offset: 5}))
		require.Equal(s, "next 9", s.page(kv.StreamReadOptions{Offset: 9}))

		var invalid *kv.InvalidError
		for _, opts := range []kv.StreamReadOptions{{Limit: -1}, {MaxBytes: -1}, {Wait: -1}} {
			_, err = stream.Read(s.ctx, opts)
			require.ErrorAs(s, err, &invalid)
		}
		_, err = s.db.Stream("").Info(s.ctx)
		require.ErrorAs(s, err, &invalid)
		_, err = s.db.Streams(s.ctx, kv.StreamListOptions{Limit: -1})
		require.ErrorAs(s, err, &invalid)
	})
}

func TestAnUpdateAppendsOnlyIfItCommits(t *testing.T) {
	onEachStream(t, 1, func(s subject, stream *kv.Stream) {
		attempts := 0
		require.NoError(s, kv.Update(s.ctx, s.db, func(tx *kv.Tx) error {
			_, _ = tx.Get(b("k"))
			if attempts++; attempts == 1 {
				s.put("k", "conflict")
			}
			body := fmt.Append(nil, "attempt ", attempts)
			tx.Put(b("k"), body)
			tx.Append("s", body)
			clear(body)
			return nil
		}))
		require.ErrorIs(s, kv.Update(s.ctx, s.db, func(tx *kv.Tx) error {
			tx.Require(kv.NextOffset("s").Equals(0))
			tx.Append("s", b("too late"))
			return nil
		}), txn.ErrConditionFailed)
		require.ErrorIs(s, txn.Read(s.ctx, s.db, func(tx *kv.Tx) error {
			tx.Append("s", nil)
			return nil
		}), txn.ErrReadOnly)
		require.Equal(s, "0=attempt 2 next 1", s.page(kv.StreamReadOptions{}))

		item, err := s.db.Get(s.ctx, b("k"))
		require.NoError(s, err)
		page, err := stream.Read(s.ctx, kv.StreamReadOptions{})
		require.NoError(s, err)
		require.Equal(s, item.ModRevision, page.Messages[0].Revision)
	})
}

func TestAStreamIsReadFromATimeOrItsFirstOffset(t *testing.T) {
	onEachStream(t, 1, func(s subject, stream *kv.Stream) {
		var times []time.Time
		for i := range 4 {
			times = append(times, time.Now())
			s.append("s", fmt.Sprint(i))
			time.Sleep(10 * time.Second)
		}
		offsetAt := func(t time.Time) uint64 {
			offset, err := stream.OffsetAt(s.ctx, t)
			require.NoError(s, err)
			return offset
		}
		for i, at := range append(times, time.Now()) {
			require.EqualValues(s, i, offsetAt(at))
		}
		require.EqualValues(s, 0, offsetAt(time.Time{}))
		require.EqualValues(s, 0, offsetAt(time.Date(1000, 1, 1, 0, 0, 0, 0, time.UTC)))
		require.EqualValues(s, 4, offsetAt(time.Date(9000, 1, 1, 0, 0, 0, 0, time.UTC)))

		require.NoError(s, stream.SetRetention(s.ctx, kv.Retention{KeepFor: time.Second}))
		time.Sleep(time.Minute)
		require.NoError(s, stream.SetRetention(s.ctx, kv.Retention{}))
		s.append("s", "kept")
		_, err := stream.Read(s.ctx, kv.StreamReadOptions{Offset: 3})
		var removed *kv.OffsetError
		require.ErrorAs(s, err, &removed)
		require.ErrorIs(s, err, kv.ErrCompacted)
		require.Equal(s, kv.OffsetError{Stream: "s", Asked: 3, First: 4}, *removed)
		require.Equal(s, "4=kept next 5", s.page(kv.StreamReadOptions{SkipRemoved: true}))
		require.Equal(s, "4=kept next 5", s.page(kv.StreamReadOptions{Time: times[1]}))
	})
}

func TestAReadWaitsForAMessage(t *testing.T) {
	onEachStream(t, 1, func(s subject, stream *kv.Stream) {
		began := time.Now()
		require.Equal(s, "next 0", s.page(kv.StreamReadOptions{Wait: 3 * time.Second}))
		require.WithinDuration(s, began.Add(3*time.Second), time.Now(), 100*time.Millisecond)

		began = time.Now()
		s.later(2500*time.Millisecond, kv.Append("s", b("a")))
		require.Equal(s, "0=a next 1", s.page(kv.StreamReadOptions{Wait: time.Hour}))
		require.WithinDuration(s, began.Add(2500*time.Millisecond), time.Now(), 100*time.Millisecond)

		ctx, cancel := context.WithTimeout(s.ctx, time.Second)
		defer cancel()
		_, err := stream.Read(ctx, kv.StreamReadOptions{Offset: 1, Wait: time.Hour})
		require.ErrorIs(s, err, context.DeadlineExceeded)
	})
}

func TestAFollowerSurvivesAFailoverAndNoticesADeletion(t *testing.T) {
	onEachStream(t, 3, func(s subject, stream *kv.Stream) {
		s.setLeader(1)
		next, stop := iter.Pull2(stream.Follow(s.ctx, 1))
		defer stop()
		expect := func(body string) {
			m, err, _ := next()
			require.NoError(s, err)
			require.Equal(s, body, string(m.Body))
		}
		s.later(time.Second, kv.Append("s", b("a")))
		s.later(2*time.Second, kv.Append("s", b("b")))
		expect("b")
		time.Sleep(time.Second) // The append gets its answer.
		s.cluster.Crash(1)
		s.later(40*time.Second, kv.Append("s", b("c")))
		expect("c")

		require.NoError(s, stream.Delete(s.ctx))
		s.append("s", "0", "1", "2", "3")
		_, err, _ := next()
		require.ErrorIs(s, err, kv.ErrStreamDeleted)
	})
}

func TestStreamsAreListedInPages(t *testing.T) {
	onEachStream(t, 1, func(s subject, _ *kv.Stream) {
		for _, name := range []string{"b/2", "a", "b/1", "c", "b/3"} {
			s.append(name, "m")
		}
		list := func(opts kv.StreamListOptions) (text string) {
			list, err := s.db.Streams(s.ctx, opts)
			require.NoError(s, err)
			for _, info := range list.Streams {
				text += info.Name + " "
			}
			return fmt.Sprint(text, list.More)
		}
		require.Equal(s, "a b/1 b/2 b/3 c false", list(kv.StreamListOptions{}))
		require.Equal(s, "b/1 b/2 true", list(kv.StreamListOptions{Prefix: "b/", Limit: 2}))
		require.Equal(s, "b/3 false", list(kv.StreamListOptions{Prefix: "b/", After: "b/2", Limit: 1}))
	})
}
