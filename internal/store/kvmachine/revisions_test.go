package kvmachine

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

func TestOneTransactionTakesSeveralRevisions(t *testing.T) {
	a, b, next := []byte("a"), []byte("b"), model.NextRevision()
	put := func(key []byte) model.Op { return model.Put(key, key) }
	body := AppendTxn(nil, model.Do(next, put(b), next, next, put(a), put(b), next, model.Delete(a), next, put(a), next))
	f := newFed(t)
	result := f.ok(body)
	require.EqualValues(t, 4, result.Value)
	decoded, err := decodeResult(appendResult(nil, result.Data))
	require.NoError(t, err)
	require.Equal(t, result.Data, decoded)

	follower := newFed(t)
	entries := []statemachine.Entry{{Index: 1, Body: body, Format: FormatRevisions, Unheard: true}}
	require.NoError(t, follower.Apply(entries, 1, make([]statemachine.Result, 1)))
	require.Equal(t, f.snapshot(), follower.snapshot())
	items := txnOf(t, f.ok(AppendTxn(nil, model.Do(model.Get(a), model.Get(b))))).Results
	require.Equal(t, model.Item{Key: a, Value: a, CreateRevision: 4, ModRevision: 4, Version: 1}, items[0].Item)
	require.Equal(t, model.Item{Key: b, Value: b, CreateRevision: 1, ModRevision: 2, Version: 2}, items[1].Item)

	require.ErrorIs(t, f.refusalIn(FormatRevisions-1, body), model.ErrUnsupported)
	f.refused(AppendTxn(nil, model.Do(put(a), next, leased("c", 7))), model.ErrLeaseNotFound)
	require.EqualValues(t, 4, f.Revision(), "a refused transaction takes none of its revisions")
	require.ErrorIs(t, model.Do(put(a), next, put(b), put(b)).Validate(), model.ErrDuplicateWrite)
	require.ErrorContains(t, model.Do(put(a), next, model.Add(b, 1)).Validate(), "only plain puts and deletes")
	require.ErrorContains(t, model.Do(model.Nested(model.Do(next))).Validate(), "none in a nested")
}
