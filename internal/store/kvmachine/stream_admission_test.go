package kvmachine

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func manyAppends(n int) model.Txn {
	return model.Do(slices.Repeat([]model.Op{appendTo("s", "")}, n)...)
}

func TestAnAppendWaitsForTheBacklog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLogged(t)
		TuneStreams(l.Machine, StreamTuning{MaxPending: 2})
		l.txn(manyAppends(2))
		waited := func(txn model.Txn) time.Duration {
			began := time.Now()
			a, err := AdmitAppends(t.Context(), l.Machine, &txn)
			require.NoError(t, err)
			a.Release()
			return time.Since(began)
		}
		require.Zero(t, waited(model.Do(model.DeleteStream("s"))))
		require.Equal(t, maxIndexWait, waited(manyAppends(1)))
		time.AfterFunc(time.Millisecond, func() { l.index(1) })
		require.Equal(t, time.Millisecond, waited(manyAppends(1)))
		synctest.Wait()
	})
}

func TestLargeTransactionsTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newLogged(t).Machine
		admit := func(txn model.Txn) (Admission, error) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			return AdmitAppends(ctx, m, &txn)
		}
		half, err := admit(manyAppends(kvlimit.MaxOps / 2))
		require.NoError(t, err)
		_, err = admit(model.Do().Else(model.Nested(manyAppends(kvlimit.MaxOps - 1))))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		half.Release()
		_, err = admit(manyAppends(kvlimit.MaxOps))
		require.NoError(t, err, "the abandoned wait has returned its slots")
		_, err = admit(manyAppends(slotAppends - 1))
		require.NoError(t, err, "a small transaction does not wait")
	})
}
