package kvmachine_test

import (
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A short entry may compare, or ask for, a large value many times. Neither costs memory for each.
func TestLargeValuesAreNotCopiedForEachComparison(t *testing.T) {
	const size, times = 4 << 20, 200
	for _, engine := range engines {
		t.Run(engine.name, func(t *testing.T) {
			m := engine.open(t)
			txn(t, m, model.Do(model.Put(b("k"), make([]byte, size))))
			compares, gets := model.Txn{}, model.Txn{}
			for range times {
				compares.Compares = append(compares.Compares, model.Version(b("k")).Equals(1))
				gets.Success = append(gets.Success, model.Get(b("k")))
			}
			gets.Success = append(gets.Success, model.Put(b("l"), nil))
			compares.Success = gets.Success[times:]
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			require.True(t, txn(t, m, compares).Succeeded)
			refused := apply(t, m, kvmachine.AppendTxn(nil, gets))
			runtime.ReadMemStats(&after)
			require.IsType(t, &model.InvalidError{}, refused.Data)
			require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(times*size/4))
		})
	}
}

// A single get always fits, with or without a write beside it.
func TestASingleGetOfALargeValueIsRead(t *testing.T) {
	t.Parallel()
	for _, engine := range engines {
		t.Run(engine.name, func(t *testing.T) {
			m := engine.open(t)
			txn(t, m, model.Do(model.Put(b("k"), make([]byte, kvlimit.MaxTxnReadBytes+1))))
			result, err := m.ReadTxn(t.Context(), model.Do(model.Get(b("k"))))
			require.NoError(t, err)
			require.Len(t, result.Results[0].Item.Value, kvlimit.MaxTxnReadBytes+1)
			_, err = m.ReadTxn(t.Context(), model.Do(model.Get(b("k")), model.Get(b("l"))))
			require.ErrorIs(t, err, model.ErrTooLarge)
		})
	}
}
