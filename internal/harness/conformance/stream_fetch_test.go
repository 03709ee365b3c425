package conformance

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
)

// fetch waits for up to 20 s, and returns what was read, sorted by cursor.
func (s waiter) fetch(maxBytes int, cursors ...kv.StreamCursor) []kv.StreamFetch {
	s.Helper()
	opts := kv.StreamWaitOptions{Cursors: cursors, Wait: 20 * time.Second, MaxBytes: maxBytes}
	result, err := s.waitStreams(s.ctx, opts)
	require.NoError(s, err)
	slices.SortFunc(result.Fetched, func(a, b kv.StreamFetch) int { return a.Cursor - b.Cursor })
	return result.Fetched
}

// fill appends messages that each have a Size of 1,000.
func (s waiter) fill(stream string, messages int) {
	s.Helper()
	body := make([]byte, 1000-kv.Message{}.Size())
	_, err := s.db.Txn(s.ctx, kv.Do(slices.Repeat([]kv.Op{kv.Append(stream, body)}, messages)...))
	require.NoError(s, err)
}

func TestAFetchReturnsWhatAReadWould(t *testing.T) {
	onEachWaiter(t, 1, func(s waiter) {
		s.append("a", "0")
		s.later(time.Second, kv.AppendMessage("b", kv.Message{
			Key: []byte("key"), Headers: []kv.Header{{Name: "name", Value: "value"}}, Body: []byte("body"),
		}))
		fetched := s.fetch(1<<20, cursorAt("a", 1), cursorAt("b", 0))
		page, err := s.db.ReadStream(s.ctx, "b", kv.StreamReadOptions{})
		require.NoError(s, err)
		require.Equal(s, []kv.StreamFetch{{Cursor: 1, Messages: page.Messages}}, fetched)

		require.Empty(s, s.fetch(1<<20, cursorAt("a", 1), cursorAt("missing", 0)))
		require.Empty(s, s.fetch(0, cursorAt("a", 0)))
		_, err = s.waitStreams(s.ctx, kv.StreamWaitOptions{Cursors: []kv.StreamCursor{cursorAt("a", 0)}, MaxBytes: -1})
		require.ErrorAs(s, err, new(*kv.InvalidError))
	})
}

func TestAFetchReportsLostMessagesForEachCursor(t *testing.T) {
	onEachWaiter(t, 1, func(s waiter) {
		for _, name := range []string{"deleted", "trimmed", "whole"} {
			s.fill(name, 3)
		}
		info, err := s.db.Stream("deleted").Info(s.ctx)
		require.NoError(s, err)
		require.NoError(s, s.db.Stream("deleted").Delete(s.ctx))
		require.NoError(s, s.db.Stream("trimmed").Trim(s.ctx, 2))

		pinned := kv.StreamCursor{Stream: "deleted", Generation: info.Generation}
		fetched := s.fetch(1<<20, pinned, cursorAt("trimmed", 1), cursorAt("whole", 0))
		require.Len(s, fetched, 3)
		require.ErrorIs(s, fetched[0].Err, kv.ErrStreamDeleted)
		require.ErrorContains(s, fetched[0].Err, `stream "deleted"`)
		require.Equal(s, &kv.OffsetError{Stream: "trimmed", Asked: 1, First: 2}, fetched[1].Err)
		require.Len(s, fetched[2].Messages, 3)
	})
}

func TestAFetchSharesItsBudget(t *testing.T) {
	onEachWaiter(t, 1, func(s waiter) {
		const budget = 32_500
		var cursors []kv.StreamCursor
		for i := range 64 {
			cursors = append(cursors, cursorAt(fmt.Sprint("s", i), 0))
			s.fill(cursors[i].Stream, 40)
		}
		lengths := func(fetched []kv.StreamFetch) (all []int) {
			for _, f := range fetched {
				all = append(all, len(f.Messages))
			}
			return all
		}
		require.Equal(s, []int{32}, lengths(s.fetch(budget, cursors[0])))
		require.Equal(s, []int{8, 8, 8, 8}, lengths(s.fetch(budget, cursors[:4]...)))
		shares := lengths(s.fetch(budget, cursors...))
		require.ElementsMatch(s, append(slices.Repeat([]int{2}, 16), 1), shares, "the last message exceeds the budget")
		require.Equal(s, []int{1}, lengths(s.fetch(1, cursors...)))

		served := map[int]bool{}
		for range 100 { // A cursor misses all of them with a probability below 1e-12.
			for _, f := range s.fetch(budget, cursors...) {
				served[f.Cursor] = true
			}
		}
		require.Len(s, served, len(cursors))
	})
}

func TestFetchedMessagesBelongToTheCaller(t *testing.T) {
	onEachWaiter(t, 1, func(s waiter) {
		s.fill("a", 100)
		kept := s.fetch(1<<20, cursorAt("a", 0))[0].Messages
		changed := s.fetch(1<<20, cursorAt("a", 0))[0].Messages
		for _, m := range changed {
			m.Body[0] = 1
		}
		changed[0].Body = append(changed[0].Body, make([]byte, 500)...)
		require.EqualValues(s, 1, changed[1].Body[0], "an append has overwritten the next message")
		require.Zero(s, kept[0].Body[0])
		require.Equal(s, kept, s.fetch(1<<20, cursorAt("a", 0))[0].Messages)
	})
}
