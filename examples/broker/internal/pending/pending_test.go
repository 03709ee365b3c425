package pending

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
)

const patience = time.Minute

var (
	// start is far ahead, so that only the times that a test passes make something due.
	start = time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)
	timer = Header{Topic: "orders"}
)

func transaction(group string) Header { return Header{Topic: "orders", Group: group, Transaction: "t"} }

func claim(id int64) Claim { return Claim{ID: id, Group: "g", Transactions: [2]string{"t"}} }

func openStore(t *testing.T) *kv.Store {
	t.Parallel()
	store, err := kv.Open(kv.Options{Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	t.Cleanup(func() { store.Close() })
	return store
}

// master is a Scheduler that follows the store. The test drives its other steps.
type master struct {
	*Scheduler
	t                  *testing.T
	delivered, checked []Message
	connected          bool
}

func newMaster(t *testing.T, store *kv.Store) *master {
	m := &master{t: t, connected: true}
	m.Scheduler = NewScheduler(Options{
		Store: store, Log: slog.New(slog.DiscardHandler), MaxBytes: 64 << 20, CheckInterval: time.Minute, CheckMax: 2,
		Deliver: func(_ context.Context, due []Message) error {
			m.delivered = append(m.delivered, due...)
			return nil
		},
		Producer: func(string) func(context.Context, Message) error {
			if !m.connected {
				return nil
			}
			return func(_ context.Context, half Message) error {
				m.checked = append(m.checked, half)
				return nil
			}
		},
	})
	var following sync.WaitGroup
	t.Cleanup(following.Wait)
	following.Go(func() { _ = m.follow(t.Context()) })
	return m
}

func (m *master) add(h Header, due time.Time, record string) int64 {
	m.t.Helper()
	id, err := m.Add(m.t.Context(), h, due, []byte(record))
	require.NoError(m.t, err)
	return id
}

func (m *master) await(timers, halves, committed int) {
	m.t.Helper()
	require.Eventually(m.t, func() bool {
		c := m.Counts()
		return c.Timers == timers && c.HalfMessages == halves && c.Committed == committed
	}, patience, time.Millisecond)
}

// deliverAt returns the records of the next batch that is due at a time.
func (m *master) deliverAt(now time.Time) (records []string) {
	m.delivered = nil
	m.deliverDue(m.t.Context(), now)
	for _, msg := range m.delivered {
		records = append(records, string(msg.Record))
	}
	return records
}

func (m *master) checkAt(now time.Time) []Message {
	m.checked = nil
	m.checkGroup(m.t.Context(), "g", now)
	return m.checked
}

// addMany stores messages without a Scheduler, as an earlier master did.
func addMany(t *testing.T, store *kv.Store, n int, h Header, as state) {
	h.state, h.due, h.size = as, start.UnixMilli(), 1
	var puts []kv.Op
	for id := range int64(n) {
		puts = append(puts, kv.Put(headerKey(id), h.encode()), kv.Put(partKey(id, 0), []byte("x")))
	}
	_, err := store.Txn(t.Context(), kv.Do(puts...))
	require.NoError(t, err)
}

func requireEmpty(t *testing.T, store *kv.Store) {
	t.Helper()
	left, err := store.Range(t.Context(), kv.RangeOptions{CountOnly: true})
	require.NoError(t, err)
	require.Zero(t, left.Count)
}

func TestTimersFireInOrderAndNeverEarly(t *testing.T) {
	store := openStore(t)
	old, m := newMaster(t, store), newMaster(t, store)
	m.add(timer, start.Add(time.Microsecond), "last")
	for i := range 5 {
		old.add(timer, start, fmt.Sprint(i)) // a master that does not know that it was replaced
	}
	m.await(6, 0, 0)
	require.Empty(t, m.deliverAt(start.Add(-time.Nanosecond)))
	require.Equal(t, []string{"0", "1", "2", "3", "4"}, m.deliverAt(start))
	require.Equal(t, []string{"last"}, m.deliverAt(start.Add(time.Millisecond)))
	requireEmpty(t, store)
	old.await(0, 0, 0)
	require.Zero(t, old.Counts())
}

func TestAMessageStaysUntilTheLogHasIt(t *testing.T) {
	store := openStore(t)
	old := newMaster(t, store)
	old.add(timer, start, "kept")
	old.await(1, 0, 0)
	calls := 0
	old.opts.Deliver = func(context.Context, []Message) error {
		if calls++; calls == 1 {
			return errors.New("not the master")
		}
		left, err := store.Range(t.Context(), kv.RangeOptions{})
		require.NoError(t, err)
		require.NotEmpty(t, left.Items)
		m := newMaster(t, store)
		m.await(1, 0, 0)
		require.Equal(t, []string{"kept"}, m.deliverAt(start))
		return nil
	}
	old.deliverAt(start)
	require.Equal(t, 2, calls)
	requireEmpty(t, store)
}

func TestTheFirstDecisionWins(t *testing.T) {
	store := openStore(t)
	m := newMaster(t, store)
	var committed []string
	for i := range 20 {
		id := m.add(transaction("g"), start, fmt.Sprint(i))
		var commit, rollback error
		var both sync.WaitGroup
		both.Go(func() { commit = Decide(t.Context(), store, claim(id), true) })
		both.Go(func() { rollback = Decide(t.Context(), store, claim(id), false) })
		both.Wait()
		if commit == nil {
			require.ErrorIs(t, rollback, ErrDecided)
			committed = append(committed, fmt.Sprint(i))
		} else {
			require.ErrorIs(t, commit, ErrDecided)
			require.NoError(t, rollback)
		}
	}
	timerID := m.add(timer, start, "timer")
	require.ErrorIs(t, Decide(t.Context(), store, Claim{ID: timerID}, false), ErrDecided)
	id := m.add(transaction("g"), start, "undecided")
	for _, wrong := range []Claim{{ID: id, Group: "h", Transactions: [2]string{"t"}}, {ID: id, Group: "g"}} {
		require.ErrorIs(t, Decide(t.Context(), store, wrong, true), ErrMismatch)
	}
	m.await(1, 1, len(committed))
	require.Equal(t, append(committed, "timer"), m.deliverAt(start.Add(time.Hour)))
}

func TestAnOldMasterCannotReviveARolledBackMessage(t *testing.T) {
	store := openStore(t)
	old := newMaster(t, store)
	id := old.add(transaction("g"), start, "x")
	old.await(0, 1, 0)
	seen, _ := old.takeCheck("g", start.UnixMilli())
	require.NoError(t, Decide(t.Context(), store, claim(id), false))
	require.NoError(t, old.abandon(t.Context(), seen))
	requireEmpty(t, store)
}

func TestOnlyAnsweredChecksCount(t *testing.T) {
	m := newMaster(t, openStore(t))
	id := m.add(transaction("g"), start, "x")
	m.await(0, 1, 0)
	require.Empty(t, m.checkAt(start.Add(-time.Millisecond)))
	now := start
	next := func() []Message {
		now = now.Add(time.Minute)
		return m.checkAt(now)
	}
	for i := range 10 {
		m.connected = i >= 5
		require.Len(t, next(), i/5)
		require.Empty(t, m.checkAt(now.Add(time.Minute-time.Millisecond)))
	}
	m.Undecided(claim(id))
	m.Undecided(claim(id)) // one check counts once
	require.Equal(t, 2, next()[0].Check)
	m.Undecided(claim(id))
	require.Empty(t, next())
	m.await(0, 0, 0)
	require.Equal(t, []string{"x"}, m.deliverAt(now))
	require.True(t, m.delivered[0].Abandoned)
	require.EqualValues(t, 1, m.Counts().SetAside)
}

func TestASlowProducerGetsAWindowOfChecksInTurn(t *testing.T) {
	store := openStore(t)
	addMany(t, store, checkWindow+10, transaction("g"), half)
	m := newMaster(t, store)
	m.await(0, checkWindow+10, 0)
	checked := m.checkAt(start)
	require.Len(t, checked, checkWindow)
	require.Empty(t, m.checkAt(start.Add(time.Second)))
	m.Undecided(claim(checked[0].ID))
	require.Len(t, m.checkAt(start.Add(time.Second)), 1)
	for _, again := range m.checkAt(start.Add(time.Hour))[:9] {
		same := func(before Message) bool { return before.ID == again.ID }
		require.False(t, slices.ContainsFunc(checked, same), "those that were never checked come first")
	}
}

func TestAProducerThatDoesNotReadDelaysNoOtherGroup(t *testing.T) {
	store, stalled, checked := openStore(t), make(chan struct{}), make(chan struct{})
	s := NewScheduler(Options{
		Store: store, Log: slog.New(slog.DiscardHandler), MaxBytes: 1 << 20, CheckInterval: time.Hour, CheckMax: 1,
		Producer: func(group string) func(context.Context, Message) error {
			return func(context.Context, Message) error {
				close(map[string]chan struct{}{"slow": stalled, "fast": checked}[group])
				<-t.Context().Done()
				return nil
			}
		},
	})
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { s.Run(t.Context()) })
	for _, step := range []struct {
		group string
		asked chan struct{}
	}{{"slow", stalled}, {"fast", checked}} {
		_, err := s.Add(t.Context(), transaction(step.group), time.UnixMilli(1), []byte("x"))
		require.NoError(t, err)
		select {
		case <-step.asked:
		case <-time.After(patience):
			require.Fail(t, "no check", step.group)
		}
	}
}

func TestABurstIsLoadedAndDeliveredInBatches(t *testing.T) {
	store := openStore(t)
	const n = 4*batchMessages + 1
	addMany(t, store, n, timer, scheduled)
	_, err := store.Put(t.Context(), headerKey(n), []byte("from a later version"))
	require.NoError(t, err)
	m := newMaster(t, store)
	m.await(n, 0, 0)
	for left := n; left > 0; left -= batchMessages {
		require.Len(t, m.deliverAt(start), min(left, batchMessages))
	}
	_, err = store.Get(t.Context(), headerKey(n))
	require.NoError(t, err, "what cannot be read is kept")
}

func TestLargeAndIncompleteMessages(t *testing.T) {
	store := openStore(t)
	partial := timer
	partial.state, partial.size = incomplete, 2*partBytes
	_, err := store.Txn(t.Context(), kv.Do(kv.Put(headerKey(1), partial.encode()), kv.Put(partKey(1, 0), []byte("x"))))
	require.NoError(t, err)
	m := newMaster(t, store)
	large := bytes.Repeat([]byte("0123456"), 5<<20/7)
	m.add(timer, start, string(large))
	m.await(1, 0, 0)
	require.Empty(t, m.deliverAt(start))
	m.deliverAt(start)
	require.Len(t, m.delivered, 1)
	require.True(t, bytes.Equal(large, m.delivered[0].Record))
	requireEmpty(t, store)
}

func TestNoOwnerTakesAllTheRoom(t *testing.T) {
	t.Parallel()
	x, id := newIndex(1<<20), int64(0)
	fill := func(h Header) (n int) {
		for h.size = overheadBytes; ; n++ {
			id++
			if err := x.reserve(id, h); err != nil {
				assert.ErrorIs(t, err, kv.ErrBusy)
				assert.Regexp(t, `^the [a-z ]+ of (topic|producer group) `, err.Error())
				return n
			}
			x.put(id, h, 0)
		}
	}
	require.Equal(t, 192, fill(timer))
	require.Equal(t, 96, fill(Header{Topic: "other"}))
	require.Equal(t, 64, fill(transaction("g")))
	require.Equal(t, 32, fill(transaction("h")))
	for i := range id {
		x.remove(i)
	}
	require.Equal(t, 192, fill(timer))
}

func TestATruncatedHeaderIsAnError(t *testing.T) {
	t.Parallel()
	h := Header{Topic: "orders", Group: string(make([]byte, MaxName)), Transaction: "t", state: half, due: 7, size: 9}
	b := h.encode()
	decoded, err := decodeHeader(b)
	require.NoError(t, err)
	require.Equal(t, h, decoded)
	for n := range b {
		_, err := decodeHeader(b[:n])
		require.Error(t, err)
	}
}
