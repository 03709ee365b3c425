package kvmachine

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

func txnOf(t *testing.T, r statemachine.Result) *model.TxnResult {
	t.Helper()
	require.IsType(t, &model.TxnResult{}, r.Data)
	return r.Data.(*model.TxnResult)
}

// TestNestedTransactions: all comparisons see the state before the outermost one, operations see
// those before them, and all of it is one revision.
func TestNestedTransactions(t *testing.T) {
	f := newFed(t)
	a, z, c := []byte("a"), []byte("z"), []byte("c")
	inner := model.If(model.Version(a).Equals(0)).Then(model.Get(a), model.Nested(model.Do(model.Put(c, a)))).Else(model.Delete(c))
	r := txnOf(t, f.ok(AppendTxn(nil, model.Do(model.Put(a, a), model.Nested(inner), model.Get(c), model.Put(z, z)))))
	require.Equal(t, model.Revision(1), r.Revision)
	require.Len(t, r.Results, 4)
	nested := r.Results[1].Txn
	require.True(t, nested.Succeeded, "a is there for operations, and not for comparisons")
	require.Equal(t, a, nested.Results[0].Item.Value)
	require.Equal(t, []model.OpResult{{Kind: model.OpPut}}, nested.Results[1].Txn.Results)
	require.Equal(t, a, r.Results[2].Item.Value)

	r = txnOf(t, f.ok(AppendTxn(nil, model.Do(model.Nested(inner)))))
	require.False(t, r.Results[0].Txn.Succeeded)
	require.EqualValues(t, 1, r.Results[0].Txn.Results[0].Deleted)
	require.False(t, f.has("c"))

	read, err := f.ReadTxn(t.Context(), model.Do(
		model.Nested(model.If(model.Version(a).Equals(1)).Then(model.Get(a)).Else(model.Get(c))), model.Get(z)))
	require.NoError(t, err)
	require.Equal(t, a, read.Results[0].Txn.Results[0].Item.Value)
	require.Equal(t, z, read.Results[1].Item.Value)
	require.Equal(t, model.Revision(2), read.Results[0].Txn.Revision)
}

func TestComparisonsOfLeasesAndIntervals(t *testing.T) {
	f := newFed(t)
	f.ok(AppendGrant(nil, 7, 1e9))
	f.ok(AppendSingle(nil, leased("p/1", 7)))
	f.ok(AppendSingle(nil, leased("p/2", 7)))
	f.ok(AppendPut(nil, []byte("q"), nil))
	p := []byte("p/")
	for i, test := range []struct {
		compare model.Compare
		holds   bool
	}{
		{model.KeyLease([]byte("p/1")).Equals(7), true},
		{model.KeyLease([]byte("q")).Equals(0), true},
		{model.KeyLease([]byte("none")).NotEquals(0), false},
		{model.KeyLease(p).Equals(7).ForPrefix(), true},
		{model.KeyLease(p).Equals(7).ForRange(nil), false},
		{model.KeyLease(p).Equals(7).ForRange([]byte("q")), true},
		{model.Version(p).Equals(1).ForPrefix(), true},
		{model.ModRevision(p).Less(2).ForPrefix(), false},
		{model.CreateRevision([]byte("r")).Equals(0).ForPrefix(), true},
		{model.Value([]byte("r")).NotEquals(p).ForPrefix(), false},
		{model.Version(nil).Greater(0).ForPrefix(), true},
		{model.Version([]byte("q")).Equals(0).ForRange(p), true},
	} {
		txn := model.If(test.compare).Then(model.Put([]byte("k"), nil))
		read, err := f.ReadTxn(t.Context(), model.If(test.compare))
		require.NoError(t, err)
		require.Equal(t, test.holds, read.Succeeded, "%d", i)
		require.Equal(t, test.holds, txnOf(t, f.ok(AppendTxn(nil, txn))).Succeeded, "%d", i)
		f.ok(AppendDelete(nil, []byte("k")))
	}
}

// TestComparisonsVisitBoundedly: an interval that is too large refuses the transaction.
func TestComparisonsVisitBoundedly(t *testing.T) {
	f := newFed(t)
	for i := 0; i <= kvlimit.MaxTxnVisits; i += kvlimit.MaxOps {
		var txn model.Txn
		for j := range kvlimit.MaxOps {
			txn.Success = append(txn.Success, model.Put(fmt.Appendf(nil, "%07d", i+j), nil))
		}
		f.ok(AppendTxn(nil, txn))
	}
	all := model.Version(nil).Greater(0)
	within := all.ForRange(fmt.Appendf(nil, "%07d", kvlimit.MaxTxnVisits/2))
	require.True(t, txnOf(t, f.ok(AppendTxn(nil, model.If(within, within).Then(model.Put([]byte("k"), nil))))).Succeeded)
	for _, txn := range []model.Txn{model.If(all.ForPrefix()), model.If(within, within).Then(model.Nested(model.If(within)))} {
		f.refused(AppendTxn(nil, txn.Then(model.Put([]byte("l"), nil))), model.ErrTooLarge)
		_, err := f.ReadTxn(t.Context(), txn)
		require.ErrorIs(t, err, model.ErrTooLarge)
	}
	require.False(t, f.has("l"))

	to := fmt.Appendf(nil, "%07d", kvlimit.MaxTxnVisits)
	each, count := all.ForRange(to), model.Count(nil, to).Equals(kvlimit.MaxTxnVisits)
	require.True(t, txnOf(t, f.ok(AppendTxn(nil, model.If(each, count)))).Succeeded, "they share one scan")
	require.True(t, txnOf(t, f.ok(AppendTxn(nil, model.If(model.Count(nil, nil).Greater(5))))).Succeeded, "it stops early")
	f.refused(AppendTxn(nil, model.If(model.Count(nil, nil).Less(1<<20))), model.ErrTooLarge)
}

// TestOlderFormatsHaveNoNestedTransactions: all replicas refuse the same entries.
func TestOlderFormatsHaveNoNestedTransactions(t *testing.T) {
	f := newFed(t)
	for _, txn := range []model.Txn{
		model.Do(model.Nested(model.Txn{})),
		model.If(model.KeyLease([]byte("k")).Equals(0)),
		model.If(model.Version(nil).Equals(0).ForPrefix()),
	} {
		body := AppendTxn(nil, txn.Then(model.Put([]byte("k"), nil)))
		for format := range uint32(FormatNested) {
			entry := statemachine.Entry{Index: f.Applied() + 1, Format: format, Body: body}
			results := make([]statemachine.Result, 1)
			require.NoError(t, f.Apply([]statemachine.Entry{entry}, entry.Index, results))
			require.ErrorIs(t, results[0].Data.(error), model.ErrUnsupported)
		}
		f.ok(body)
	}
}
