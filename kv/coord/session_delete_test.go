package coord_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// tooManyKeys is a store that refuses the delete of a prefix, as if it had more than kvlimit.MaxTxnVisits keys.
type tooManyKeys struct {
	coord.Store
	// afterStep is called with the number of keys that a step has removed.
	afterStep func(deleted uint64)
}

func (s tooManyKeys) Txn(ctx context.Context, txn model.Txn) (model.TxnResult, error) {
	if len(txn.Success[0].Range.Prefix) > 0 {
		return model.TxnResult{}, &model.InvalidError{Field: "transaction", Err: model.ErrTooLarge}
	}
	result, err := s.Store.Txn(ctx, txn)
	if err == nil {
		s.afterStep(result.Results[0].Deleted)
	}
	return result, err
}

func TestASessionsLargeDeleteTakesSmallStepsUntilItChasesAWriter(t *testing.T) {
	t.Parallel()
	const step = paging.DeleteStepKeys
	ctx := testContext(t)
	store := kvtest.New(t, 1).Store(0)
	keys := 0
	write := func(count int) {
		var txn model.Txn
		for range count {
			txn.Success = append(txn.Success, model.Put(fmt.Appendf(nil, "k%06d", keys), nil))
			keys++
		}
		_, err := store.Txn(ctx, txn)
		require.NoError(t, err)
	}
	write(2 * step)
	var steps []uint64
	s, err := coord.NewSession(ctx, tooManyKeys{store, func(deleted uint64) {
		steps = append(steps, deleted)
		require.Less(t, len(steps), 10, "the delete does not end")
		write(step)
	}}, coord.SessionOptions{})
	require.NoError(t, err)
	defer s.Close(ctx)

	deleted, err := s.DeletePrefix(ctx, []byte("k"))
	require.NoError(t, err)
	require.Equal(t, []uint64{step, step, step, 2 * step}, steps)
	require.EqualValues(t, 5*step, deleted.Deleted)
}
