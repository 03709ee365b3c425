package store_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestCallsOfAPortStayWithinItsBudget(t *testing.T) {
	onOneNode(t, func(ctx context.Context, t *testing.T, s *kv.Store) {
		const size = 100 << 10
		for i := range 10 {
			_, err := s.Put(ctx, fmt.Appendf(nil, "k%d", i), make([]byte, size))
			require.NoError(t, err)
		}
		memory := budget.New(1 << 20)
		charged := func(call func(context.Context) error) (int, error) {
			hold := memory.Conn(func() {}).Hold(1)
			defer hold.Release()
			err := call(context.WithValue(ctx, budget.Key{}, &hold))
			return memory.Stats().Used["answers"] / size, err
		}
		txn := func(ops ...model.Op) func(context.Context) error {
			return func(ctx context.Context) error { _, err := s.Txn(ctx, model.Do(ops...)); return err }
		}
		for name, call := range map[string]func(context.Context) error{
			"get": func(ctx context.Context) error { _, err := s.Get(ctx, b("k1")); return err },
			"range": func(ctx context.Context) error {
				_, err := s.Range(ctx, kv.RangeOptions{Limit: 1})
				return err
			},
			"read-only transaction":   txn(model.Get(b("k1"))),
			"transaction that writes": txn(model.Get(b("k1")), model.Put(b("y"), nil)),
		} {
			values, err := charged(call)
			require.NoError(t, err, name)
			require.Equal(t, 1, values, name)
		}

		_, err := charged(txn(model.Range(kv.RangeOptions{}), model.Put(b("x"), nil)))
		require.ErrorIs(t, err, kv.ErrTooLarge)
		_, err = s.Get(ctx, b("x"))
		require.ErrorIs(t, err, kv.ErrNotFound, "it was refused before it was proposed")

		_, err = charged(func(ctx context.Context) error { _, err := s.Range(ctx, kv.RangeOptions{}); return err })
		require.ErrorIs(t, err, kv.ErrTooLarge)
		_, err = s.Range(ctx, kv.RangeOptions{})
		require.NoError(t, err, "embedded calls have no budget")
	})
}
