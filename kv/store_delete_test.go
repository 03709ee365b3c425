package kv

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// putNumbered commits the keys with the numbers in [from, to), past the replica's hook.
func putNumbered(t *testing.T, r *fakeReplica, from, to, valueBytes int) {
	t.Helper()
	hook := r.onPropose
	defer func() { r.onPropose = hook }()
	r.onPropose = nil
	r.limit = 1 << 24
	value := make([]byte, valueBytes)
	for ; from < to; from += 100 {
		var txn Txn
		for i := from; i < min(from+100, to); i++ {
			txn.Success = append(txn.Success, Put(fmt.Appendf(nil, "k%06d", i), value))
		}
		result, err := r.commit(t.Context(), kvmachine.AppendTxn(nil, txn))
		require.NoError(t, err)
		refusal, _ := result.Data.(error)
		require.NoError(t, refusal)
	}
}

// stepsOfDelete deletes all keys, and returns how many each revision removed.
func stepsOfDelete(t *testing.T, s *Store, r *fakeReplica) (steps []int) {
	t.Helper()
	count := func(revision Revision) int {
		counted, err := r.current.Range(t.Context(), RangeOptions{CountOnly: true, Revision: revision})
		require.NoError(t, err)
		return counted.Count
	}
	before := r.current.Revision()
	deleted, err := s.DeletePrefix(t.Context(), []byte("k"))
	require.NoError(t, err)
	require.EqualValues(t, count(before), deleted.Deleted)
	require.Zero(t, count(deleted.Revision))
	for revision := before; revision < deleted.Revision; revision++ {
		steps = append(steps, count(revision)-count(revision+1))
	}
	return steps
}

func TestADeleteIsAtomicUpToTheLimit(t *testing.T) {
	t.Parallel()
	s, r := fakeStore()
	putNumbered(t, r, 0, kvlimit.MaxDeleteKeys, 0)
	require.Equal(t, []int{kvlimit.MaxDeleteKeys}, stepsOfDelete(t, s, r))
	require.Empty(t, r.reads, "it needs no round trip of its own")
}

func TestALargerDeleteTakesSmallSteps(t *testing.T) {
	t.Parallel()
	s, r := fakeStore()
	putNumbered(t, r, 0, kvlimit.MaxDeleteKeys+1, 0)
	require.Equal(t, paging.DeleteStepKeys, slices.Max(stepsOfDelete(t, s, r)))
}

func TestLargeValuesMakeADeleteTakeSmallerSteps(t *testing.T) {
	t.Parallel()
	s, r := fakeStore()
	putNumbered(t, r, 0, 61, 80<<10)
	putNumbered(t, r, 61, 61+600, 8<<10)
	putNumbered(t, r, 61+600, kvlimit.MaxDeleteKeys+1, 0)
	require.Equal(t, []int{61, 251, paging.DeleteStepKeys}, stepsOfDelete(t, s, r)[:3])
}

// laggingReplica calls catchUp when it is asked for a read that is not local.
type laggingReplica struct {
	*fakeReplica
	catchUp func() error
}

func (r laggingReplica) waitForReadLevel(context.Context, ReadLevel) error { return r.catchUp() }

func TestAReplicaThatLagsDoesNotSplitAnAtomicDelete(t *testing.T) {
	t.Parallel()
	s, r := fakeStore()
	putNumbered(t, r, 0, kvlimit.MaxDeleteKeys+1, 0)
	var caughtUp Revision
	s.replica = laggingReplica{r, func() error {
		result, err := r.commit(t.Context(), kvmachine.AppendSingle(nil, model.Delete([]byte("k000000"))))
		caughtUp = Revision(result.Value)
		return err
	}}
	deleted, err := s.DeletePrefix(t.Context(), []byte("k"))
	require.NoError(t, err)
	require.Equal(t, DeleteResult{Revision: caughtUp + 1, Deleted: kvlimit.MaxDeleteKeys}, deleted)
}

func TestADeleteGoesOnIfItsReadFails(t *testing.T) {
	t.Parallel()
	s, r := fakeStore()
	putNumbered(t, r, 0, kvlimit.MaxDeleteKeys+2000, 0)
	s.replica = laggingReplica{r, func() error { return ErrBusy }}
	want := []int{kvlimit.MaxDeleteKeys, paging.DeleteStepKeys, 2000 - paging.DeleteStepKeys}
	require.Equal(t, want, stepsOfDelete(t, s, r))
}

func TestALargeDeleteOvertakesAWriter(t *testing.T) {
	t.Parallel()
	s, r := fakeStore()
	keys := kvlimit.MaxDeleteKeys + 1
	putNumbered(t, r, 0, keys, 0)
	r.onPropose = func() error {
		require.Less(t, keys, 100_000, "the delete does not end")
		putNumbered(t, r, keys, keys+1100, 0)
		keys += 1100
		return nil
	}
	deleted, err := s.DeletePrefix(t.Context(), []byte("k"))
	require.NoError(t, err)
	require.EqualValues(t, keys, deleted.Deleted)
}

func TestADeleteTakesFullStepsToMeetItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, r := fakeStore()
		putNumbered(t, r, 0, 2*kvlimit.MaxDeleteKeys, 0)
		r.onPropose = func() error {
			time.Sleep(time.Second)
			return nil
		}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		before := r.current.Revision()
		deleted, err := s.DeletePrefix(ctx, []byte("k"))
		require.NoError(t, err)
		const small, full = 5, 2
		require.Equal(t, DeleteResult{Revision: before + small + full, Deleted: 2 * kvlimit.MaxDeleteKeys}, deleted)
	})
}
