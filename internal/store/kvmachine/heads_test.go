package kvmachine_test

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/pebble"
)

// getCounter counts the calls of its batches' Get.
type getCounter struct {
	*pebble.Engine
	gets *int
}

type headBatch interface {
	statemachine.AttributeBatch
	Head(key []byte) (statemachine.Item, bool, error)
	ValueSize(key []byte) (int, bool, error)
}

type getCountingBatch struct {
	headBatch
	gets *int
}

func (e getCounter) Begin() statemachine.Batch {
	return getCountingBatch{e.Engine.Begin().(headBatch), e.gets}
}

func (b getCountingBatch) Get(key []byte) (statemachine.Item, bool, error) {
	*b.gets++
	return b.headBatch.Get(key)
}

func TestOnlyComparisonsOfValuesReadThem(t *testing.T) {
	t.Parallel()
	store, err := pebble.Open("store", pebble.Options{FS: vfs.NewMem()})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, store.Close()) })
	engine, err := store.Engine(1, 1)
	require.NoError(t, err)
	gets := 0
	m := machine(t, getCounter{engine, &gets})
	txn(t, m, model.Do(model.Put(b("k"), b("v")), model.Put(b("l"), b("w"))))

	x := model.Do(model.Delete(b("l")))
	x.Compares = []model.Compare{model.Version(b("k")).Equals(1), model.Version(b("missing")).Equals(0)}
	result := txn(t, m, x)
	require.True(t, result.Succeeded)
	require.EqualValues(t, 1, result.Results[0].Deleted)
	require.Zero(t, gets)

	x.Compares = append(x.Compares, model.Value(b("k")).Equals(b("v")), model.Value(b("k")).Equals(b("v")))
	require.True(t, txn(t, m, x).Succeeded)
	require.Equal(t, 1, gets)
}
