package kvmachine

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

func (f fed) item(key string) model.Item {
	f.t.Helper()
	got, err := f.Get([]byte(key), model.Latest)
	require.NoError(f.t, err)
	return got.Item
}

func TestAddKeepsTheLease(t *testing.T) {
	f, n := newFed(t), []byte("n")
	f.ok(AppendGrant(nil, 7, time.Second))
	f.ok(AppendSingle(nil, model.PutWith(n, []byte("40"), model.PutOptions{Lease: 7})))
	r := txnOf(t, f.ok(AppendTxn(nil, model.Do(model.Add(n, 2), model.Add([]byte("new"), -3), model.Get(n)))))
	require.Equal(t, []model.OpResult{{Kind: model.OpAdd, Sum: 42}, {Kind: model.OpAdd, Sum: -3}}, r.Results[:2])
	want := model.Item{Key: n, Value: []byte("42"), CreateRevision: 1, ModRevision: 2, Version: 2, Lease: 7}
	require.Equal(t, want, r.Results[2].Item)
	f.ok(AppendRevoke(nil, 7))
	require.False(t, f.has("n"))
	require.Equal(t, "-3", string(f.item("new").Value))
}

func TestABadCounterRefusesTheWholeTransaction(t *testing.T) {
	f, n := newFed(t), []byte("n")
	for value, delta := range map[string]int64{
		"": 1, "one": 1, "1.5": 1, " 1": 1, "0x1": 1, "1_0": 1, "000000000000000000001": 1, "9223372036854775808": -1,
		"9223372036854775807": 1, "-9223372036854775808": -1, "-1": math.MinInt64,
	} {
		f.ok(AppendPut(nil, n, []byte(value)))
		body := AppendTxn(nil, model.Do(model.Put([]byte("other"), nil), model.Add(n, delta)))
		f.refused(body, model.ErrBadCounter)
		require.ErrorContains(t, f.do(body).Data.(error), `add to "n"`)
	}
	require.False(t, f.has("other"))
	f.ok(AppendPut(nil, n, []byte("-9223372036854775808")))
	require.EqualValues(t, -1, txnOf(t, f.ok(AppendTxn(nil, model.Do(model.Add(n, math.MaxInt64))))).Results[0].Sum)
}

func TestASessionRemembersSumsAndRefusals(t *testing.T) {
	f, n := newFed(t), []byte("n")
	f.ok(AppendGrant(nil, 7, time.Second))
	add := func(sequence uint64) []byte {
		return InSession(AppendTxn(nil, model.Do(model.Add(n, -5))), 7, sequence, 1)
	}
	f.ok(add(1))
	f.ok(AppendPut(nil, n, []byte("text")))
	f.refused(add(2), model.ErrBadCounter)
	f.ok(AppendPut(nil, n, []byte("1")))

	f = fed{NewMachine(f.engine), t} // loads the attributes
	require.EqualValues(t, -5, txnOf(t, f.ok(add(1))).Results[0].Sum)
	f.refused(add(2), model.ErrBadCounter)
	require.Equal(t, "1", string(f.item("n").Value))
}

func TestOlderFormatsHaveNoCountsAddsOrReservations(t *testing.T) {
	f, add := newFed(t), model.Do(model.Add([]byte("n"), 1))
	count := model.If(model.Count(nil, nil).Equals(0))
	for _, txn := range []model.Txn{
		add, count, model.Do().Else(model.Nested(add)), model.Do(model.Nested(count)),
		{Reservation: model.Reservation{ID: 1}},
	} {
		require.EqualValues(t, FormatCounts, TxnFormat(&txn))
		for format := range uint32(FormatCounts) {
			require.ErrorIs(t, f.refusalIn(format, AppendTxn(nil, txn)), model.ErrUnsupported)
		}
		require.NoError(t, f.refusalIn(FormatCounts, AppendTxn(nil, txn)))
	}
}
