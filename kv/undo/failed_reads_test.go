package undo

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	kvtable "github.com/ledgerkv/ledgerkv/kv/table"
)

var errRead = errors.New("the read has failed")

// failingRead fails one read: the one that takes left to 0.
type failingRead struct {
	cluster
	left int
}

func (c *failingRead) fails() bool {
	c.left--
	return c.left == 0
}

func (c *failingRead) Get(ctx context.Context, key []byte) (model.Item, error) {
	result, err := c.GetWith(ctx, key, model.GetOptions{})
	return result.Item, err
}

func (c *failingRead) GetWith(ctx context.Context, key []byte, opts model.GetOptions) (model.GetResult, error) {
	if c.fails() {
		return model.GetResult{}, errRead
	}
	return c.cluster.GetWith(ctx, key, opts)
}

func (c *failingRead) Range(ctx context.Context, opts model.RangeOptions) (model.RangeResult, error) {
	if c.fails() {
		return model.RangeResult{}, errRead
	}
	return c.cluster.Range(ctx, opts)
}

func (c *failingRead) Txn(ctx context.Context, txn model.Txn) (model.TxnResult, error) {
	if txn.ReadOnly() && c.fails() {
		return model.TxnResult{}, errRead
	}
	return c.cluster.Txn(ctx, txn)
}

func (c *failingRead) LeaseStatus(ctx context.Context, id model.LeaseID) (model.LeaseStatus, error) {
	if c.fails() {
		return model.LeaseStatus{}, errRead
	}
	return c.cluster.LeaseStatus(ctx, id)
}

func (c *failingRead) Watch(ctx context.Context, opts model.WatchOptions) iter.Seq2[model.WatchBatch, error] {
	if c.fails() {
		return func(yield func(model.WatchBatch, error) bool) { yield(model.WatchBatch{}, errRead) }
	}
	return c.cluster.Watch(ctx, opts)
}

func (c *failingRead) openLog(ctx context.Context) (retainedLog, archive.GroupState, error) {
	if c.fails() {
		return nil, archive.GroupState{}, errRead
	}
	return c.cluster.openLog(ctx)
}

// withoutLog is the store of a user who may not read its log, from which an undo could also learn a deadline.
type withoutLog struct{ cluster }

func (withoutLog) openLog(context.Context) (retainedLog, archive.GroupState, error) {
	return nil, archive.GroupState{}, client.ErrDenied
}

// undoWithFailedRead deletes the rows of a table, and requires that an undo whose n-th read fails either brings them
// back, or reports the error and then can be repeated. It returns false if the undo has fewer reads.
func undoWithFailedRead(t *testing.T, n int, prepare func(cluster, *Options) cluster) (failed bool) {
	ctx := t.Context()
	store := kvtest.New(t, 1).Store(0)
	old := kvtable.New[string, int]("t").On(store)
	rows := kvtable.New[string, int]("t")
	rows.Migrate("double", func(_ string, value *int) error {
		*value *= 2
		return nil
	})
	byValue := kvtable.UniqueIndex(rows, "value", func(value int) int { return value })
	require.NoError(t, old.Put(ctx, "plain", 1))
	require.NoError(t, old.PutWith(ctx, "leased", 2, kvtable.PutOptions{TTL: time.Hour}))
	require.NoError(t, kvtable.Prepare(ctx, store, rows))
	require.NoError(t, old.Put(ctx, "late", 3))
	synctest.Wait()
	good, err := store.Put(ctx, []byte("other"), nil)
	require.NoError(t, err)
	require.NoError(t, kv.Update(ctx, store, func(tx *kv.Tx) error {
		for _, key := range []string{"plain", "leased", "late"} {
			rows.Delete(tx, key)
		}
		return nil
	}))
	synctest.Wait()

	opts := Options{Revision: good}
	healthy := prepare(embedded{store}, &opts)
	failing := &failingRead{healthy, n}
	if _, err = restore(ctx, failing, opts); errors.Is(err, errRead) {
		_, err = restore(ctx, healthy, opts)
	}
	require.NoError(t, err, "read %d", n)

	var got []string
	for row, err := range byValue.Query().Rows(ctx, store) {
		require.NoError(t, err, "read %d", n)
		item, err := store.Get(ctx, []byte("t/row/"+row.Key))
		require.NoError(t, err)
		got = append(got, fmt.Sprintf("%s=%d %t", row.Key, row.Value, item.Lease != 0))
	}
	require.Equal(t, []string{"plain=2 false", "leased=4 true", "late=6 false"}, got, "read %d", n)
	require.NoError(t, byValue.Verify(ctx, store), "read %d", n)
	return failing.left <= 0
}

func TestAFailedReadStopsAnUndoOrChangesNothing(t *testing.T) {
	for name, prepare := range map[string]func(cluster, *Options) cluster{
		"table without the log": func(c cluster, opts *Options) cluster {
			opts.Table = "t"
			return withoutLog{c}
		},
		"overwrite": func(c cluster, opts *Options) cluster {
			opts.Prefix = []byte("t/")
			opts.Overwrite = true
			return c
		},
		"delete": func(c cluster, opts *Options) cluster {
			id := deleteID{first: opts.Revision + 1, last: opts.Revision + 1, minKeys: defaultMinKeys}
			*opts = Options{Delete: id.String()}
			return c
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for n, failed := 1, true; failed && !t.Failed(); n++ {
				synctest.Test(t, func(t *testing.T) { failed = undoWithFailedRead(t, n, prepare) })
			}
		})
	}
}

func TestAFailedReadHidesNoSecondDelete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		store := kvtest.New(t, 1).Store(0)
		rows := kvtable.New[string, int]("t").On(store)
		require.NoError(t, rows.Put(ctx, "mistake", 1))
		require.NoError(t, rows.PutWith(ctx, "logged out", 2, kvtable.PutOptions{TTL: time.Hour}))
		good, err := store.Put(ctx, []byte("other"), nil)
		require.NoError(t, err)
		require.NoError(t, rows.Delete(ctx, "mistake"))
		require.NoError(t, rows.Delete(ctx, "logged out"))
		synctest.Wait()

		for n := 1; ; n++ {
			failing := &failingRead{withoutLog{embedded{store}}, n}
			_, err := restore(ctx, failing, Options{Table: "t", Revision: good})
			if !errors.Is(err, errRead) {
				require.ErrorIs(t, err, ErrSeveralDeletes, "read %d", n)
			}
			if failing.left > 0 {
				return
			}
		}
	})
}
