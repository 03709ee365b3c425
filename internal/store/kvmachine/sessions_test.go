package kvmachine

import (
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// TestASessionCanEndItself: nothing is left of it that would keep the store from opening.
func TestASessionCanEndItself(t *testing.T) {
	t.Parallel()
	m := newFed(t)
	m.ok(AppendGrant(nil, 7, time.Second))
	m.ok(inOne(AppendRevoke(nil, 7), 7, 1, 1))
	require.Empty(t, m.Leases())
	require.NoError(t, m.load(false), "the machine can be opened again")
	m.refused(inOne(AppendRevoke(nil, 7), 7, 1, 1), model.ErrSessionEnded)
}

func TestARepeatedTransactionReportsTheBranchThatItTook(t *testing.T) {
	t.Parallel()
	m := newFed(t)
	m.ok(AppendGrant(nil, 7, time.Second))
	create := AppendTxn(nil, model.If(model.Version([]byte("k")).Equals(0)).Then(model.Put([]byte("k"), nil)))
	for range 2 {
		require.True(t, m.ok(inOne(create, 7, 1, 1)).Data.(*model.TxnResult).Succeeded)
	}
}

// snapshot returns the state as snapshots encode it.
func (f fed) snapshot() (all []byte) {
	f.t.Helper()
	image, err := f.Image()
	require.NoError(f.t, err)
	for {
		chunk, err := image.Next()
		if err == io.EOF {
			require.NoError(f.t, image.Close())
			return all
		}
		require.NoError(f.t, err)
		all = append(all, chunk...)
	}
}

// TestARefusalIsKeptWithoutItsWords: programs that say it in other words have the same state.
func TestARefusalIsKeptWithoutItsWords(t *testing.T) {
	t.Parallel()
	m := newFed(t)
	m.ok(AppendGrant(nil, 7, time.Second))
	put := inOne(AppendSingle(nil, leased("k", 8)), 7, 1, 1)
	first, _ := m.do(put).Data.(*model.InvalidError)
	require.ErrorIs(t, first, model.ErrLeaseNotFound)
	require.NotContains(t, string(m.snapshot()), first.Problem)
	m.ok(AppendGrant(nil, 8, time.Second))
	m.refused(put, model.ErrLeaseNotFound)
}

// TestASessionForgetsLargeResults: those that are acknowledged are in no snapshot any more.
func TestASessionForgetsLargeResults(t *testing.T) {
	t.Parallel()
	m := newFed(t)
	m.ok(AppendGrant(nil, 7, time.Second))
	m.ok(AppendPut(nil, []byte("large"), make([]byte, kvlimit.MaxSessionReadBytes/2)))
	body := AppendTxn(nil, model.Do(model.Get([]byte("large")), model.Put([]byte("k"), nil)))
	for sequence := uint64(1); sequence <= 50; sequence++ {
		m.ok(inOne(body, 7, sequence, sequence))
	}
	require.Less(t, len(m.snapshot()), 2*kvlimit.MaxSessionReadBytes)
	require.NoError(t, m.load(false))
	again := m.do(inOne(body, 7, 50, 50))
	require.EqualValues(t, 51, again.Value)
	require.Equal(t, statemachine.Revision(51), m.engine.Revision(), "the last one is still known")
}

func TestALargeResultIsForgottenBehindASmallOne(t *testing.T) {
	t.Parallel()
	for _, reopen := range []bool{false, true} {
		m := newFed(t)
		m.ok(AppendGrant(nil, 7, time.Second))
		m.ok(AppendPut(nil, []byte("large"), make([]byte, 8*largeResult)))
		put := AppendPut(nil, []byte("k"), nil)
		m.ok(inOne(put, 7, 1, 1))
		m.ok(inOne(AppendTxn(nil, model.Do(model.Get([]byte("large")), model.Put([]byte("k"), nil))), 7, 2, 1))
		if reopen {
			require.NoError(t, m.load(false))
		}
		before := len(m.snapshot())
		m.ok(inOne(put, 7, 3, 3))
		require.Less(t, len(m.snapshot()), before-4*largeResult)
	}
}

// TestLeasesThatEndedTakeNoMemory: neither those of long TTLs nor those that no reading of the
// clock has seen.
func TestLeasesThatEndedTakeNoMemory(t *testing.T) {
	t.Parallel()
	m := newFed(t)
	for range 10 {
		m.ok(AppendGrant(nil, 7, time.Second))
		m.ok(AppendRevoke(nil, 7))
	}
	require.Empty(t, m.leases.due)
	m.ok(AppendGrant(nil, 1, time.Hour))
	for id := model.LeaseID(2); id < 12; id++ {
		m.ok(AppendGrant(nil, id, time.Duration(id)*time.Hour))
		m.ok(AppendClock(nil, uint64(id)))
		m.ok(AppendRevoke(nil, id))
	}
	require.Len(t, m.leases.due, 1)
	m.ok(AppendClock(nil, uint64(2*time.Hour/time.Millisecond)))
	require.Empty(t, m.Leases())
}
