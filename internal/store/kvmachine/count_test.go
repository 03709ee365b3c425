package kvmachine_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

// watchedEngine counts the items that its batches pass to the applier.
type watchedEngine struct {
	statemachine.Engine
	items *int
}

type countingBatch interface {
	statemachine.AttributeBatch
	partCounter
	Descend(from, to []byte, fn func(statemachine.Item) bool) error
}

type watchedBatch struct {
	countingBatch
	items *int
}

func (e watchedEngine) Begin() statemachine.Batch {
	return watchedBatch{e.Engine.Begin().(countingBatch), e.items}
}

func (w watchedBatch) watch(fn func(statemachine.Item) bool) func(statemachine.Item) bool {
	return func(item statemachine.Item) bool {
		*w.items++
		return fn(item)
	}
}

func (w watchedBatch) Range(from, to []byte, fn func(statemachine.Item) bool) error {
	return w.countingBatch.Range(from, to, w.watch(fn))
}

func (w watchedBatch) Descend(from, to []byte, fn func(statemachine.Item) bool) error {
	return w.countingBatch.Descend(from, to, w.watch(fn))
}

func TestATransactionReadsOnlyTheKeysThatItReturns(t *testing.T) {
	t.Parallel()
	const keys = 10_000
	var items int
	m := machine(t, watchedEngine{btree.New(), &items})
	fillKeys(t, m, "k", keys)
	items = 0
	result := txn(t, m, model.If(model.Count(b("k"), b("l")).Equals(keys)).Then(
		model.Put(b("kz"), nil),
		model.Range(model.RangeOptions{Prefix: b("k"), Reverse: true, Limit: 2}),
		model.Range(model.RangeOptions{Prefix: b("k"), CountOnly: true})))
	require.True(t, result.Succeeded)
	last := result.Results[1].Range
	require.True(t, last.More)
	require.Equal(t, [][]byte{b("kz"), b("k009999")}, [][]byte{last.Items[0].Key, last.Items[1].Key})
	require.Equal(t, keys+1, result.Results[2].Range.Count)
	require.Equal(t, 3, items, "one more than it returns shows that there are more")
}

func TestKeysThatAnEngineCountsAreChargedAsVisits(t *testing.T) {
	t.Parallel()
	const keys = 8192
	const fits = kvlimit.MaxTxnVisits / keys
	for _, engine := range longEngines() {
		t.Run(engine.name, func(t *testing.T) {
			m := engine.open(t)
			fillKeys(t, m, "k", keys)
			for _, c := range []struct {
				compare model.Compare
				fits    int
			}{
				{model.Count(b("k"), b("l")).Equals(keys), fits},
				{model.Count(b("k"), b("l")).Less(1 << 63), fits},
				{model.Count(b("k"), b("l")).Greater(keys/2 - 1), 2 * fits},
			} {
				x := model.Do(model.Put(b("x"), nil))
				for range c.fits {
					x.Compares = append(x.Compares, c.compare)
				}
				require.True(t, txn(t, m, x).Succeeded)
				x.Compares = append(x.Compares, c.compare)
				require.IsType(t, &model.InvalidError{}, apply(t, m, kvmachine.AppendTxn(nil, x)).Data)
			}
			for limit, more := range map[int]bool{keys - 1: true, keys: false, kvlimit.MaxLimit: false} {
				count := model.Range(model.RangeOptions{Prefix: b("k"), CountOnly: true, Limit: limit})
				got := txn(t, m, model.Do(model.Put(b("x"), nil), count)).Results[1].Range
				require.Equal(t, min(limit, keys), got.Count)
				require.Equal(t, more, got.More)
			}
		})
	}
}
