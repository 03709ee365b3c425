package topics_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
)

var orders = topics.Queue{Topic: "orders", ID: 3}

// TestFindsWhatTheLogHolds looks for messages in all ways, in files and in memory, and again after
// a restart: in recent files, and in old ones.
func TestFindsWhatTheLogHolds(t *testing.T) {
	t.Parallel()
	r := createReplica(t, ledgerOptions(disk.New(1)))
	bodyOf := func(i int64) []byte { return body(orders, i, []string{fmt.Sprint("k", i%10)}, 100) }
	for i := range int64(2000) {
		r.append(t, 1, i, bodyOf(i))
	}
	r.flush(t)
	r.commit(r.l.Last().Index)
	for start := range 3 {
		x, err := topics.Open(indexOptions(r))
		require.NoError(t, err)
		turn(t, x)
		if start == 2 {
			x.AgeFiles()
		}
		require.NotZero(t, x.Status().Files)
		for i := range int64(2000) {
			p, err := x.At(orders, i)
			require.NoError(t, err)
			b, err := x.Body(p)
			require.NoError(t, err)
			require.Equal(t, bodyOf(i), b)
			offset, err := x.OffsetAt(orders, time.Unix(0, i))
			require.NoError(t, err)
			require.Equal(t, i, offset)
		}
		_, err = x.At(orders, 2000)
		require.ErrorIs(t, err, topics.ErrNotFound)
		places, err := x.From(orders, 1990, 32, nil)
		require.NoError(t, err)
		require.Len(t, places, 10)
		places, err = x.ByKey(topics.KeyQuery{Topic: "orders", Key: "k7"})
		require.NoError(t, err)
		require.Len(t, places, 64)
		require.EqualValues(t, 1997, places[0].Offset)
		first, next, err := x.Range(orders)
		require.NoError(t, err)
		require.Equal(t, [2]int64{0, 2000}, [2]int64{first, next})
		all, err := x.Queues("")
		require.NoError(t, err)
		require.Equal(t, []topics.Queue{orders}, all)
		require.NoError(t, x.Close())
	}
}

// TestWaits waits for entries that are committed later, with the index's own goroutines.
func TestWaits(t *testing.T) {
	t.Parallel()
	r := createReplica(t, ledgerOptions(disk.New(1)))
	o := indexOptions(r)
	o.Manual = false
	x, err := topics.Open(o)
	require.NoError(t, err)
	got := make(chan error, 1)
	go func() { got <- x.WaitMessage(t.Context(), orders, 0) }()
	r.append(t, 1, 1, body(orders, 0, nil, 10))
	r.flush(t)
	r.commit(1)
	require.NoError(t, <-got)
	require.NoError(t, x.WaitIndexed(t.Context(), 1))

	ctx, cancel := context.WithCancel(t.Context())
	go func() { got <- x.WaitMessage(ctx, orders, 1) }()
	cancel()
	require.ErrorIs(t, <-got, context.Canceled)
	go func() { got <- x.WaitIndexed(t.Context(), 2) }()
	require.NoError(t, x.Close())
	require.ErrorIs(t, <-got, topics.ErrClosed)
	_, err = x.At(orders, 0)
	require.ErrorIs(t, err, topics.ErrClosed)
}

func TestAPanicInParseStopsIndexingBeforeItsEntry(t *testing.T) {
	t.Parallel()
	r := createReplica(t, ledgerOptions(disk.New(1)))
	r.produce(t, orders, 0, 10)
	o := indexOptions(r)
	o.Manual = false
	o.Parse = func(body []byte, m *topics.Message) bool {
		ok := parse(body, m)
		if m.Offset == 5 {
			panic("broken")
		}
		return ok
	}
	x := openIndex(t, o)
	defer x.Close()
	require.ErrorContains(t, x.WaitMessage(t.Context(), orders, 5), "panic: broken")
	require.ErrorContains(t, x.WaitIndexed(t.Context(), r.Applied()), "panic: broken")
	require.ErrorContains(t, x.Status().Err, "panic: broken")
	require.NoError(t, x.WaitMessage(t.Context(), orders, 4))
}
