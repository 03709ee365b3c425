package undo_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/kv/table"
	"github.com/ledgerkv/ledgerkv/kv/undo"
)

// newTable returns a table with an index and n rows.
func (f *fixture) newTable(name string, n int) (*table.Table[int, string], *table.Secondary[string, int, string]) {
	rows := table.New[int, string](name)
	index := table.Index(rows, "value", func(v string) string { return v })
	_, err := rows.On(f.store).Load(f.ctx, func(yield func(int, string) bool) {
		for i := 0; i < n && yield(i, "old"); i++ {
		}
	}, table.BulkOptions{})
	require.NoError(f.t, err)
	return rows, index
}

// parts returns each delete as its parts, with their numbers of rows.
func (f *fixture) parts() (last undo.LargeDelete, all []string) {
	found, _ := f.deletes(undo.DeletesOptions{MinKeys: 1})
	for _, last = range found.Deletes {
		var parts []string
		for _, p := range last.Parts {
			parts = append(parts, fmt.Sprintf("%s:%d", p.Prefix, p.Rows))
		}
		all = append(all, fmt.Sprint(parts))
	}
	return last, all
}

// work runs jobs that are delayed, retried and given up. each is called in the transaction of those that succeed.
func (f *fixture) work(each func(*kv.Tx)) {
	ctx, stop := context.WithTimeout(f.ctx, 3*time.Minute)
	defer stop()
	jobs := stream.New[int]("jobs")
	require.NoError(f.t, kv.Update(ctx, f.store, func(tx *kv.Tx) error {
		for n := range 20 {
			jobs.Append(tx, n, stream.After(time.Duration(n%3)*time.Second))
		}
		return nil
	}))
	_ = jobs.Work(ctx, f.store, "w", stream.WorkOptions{MaxAttempts: 2}, // It ends with ctx.
		func(ctx context.Context, job stream.Job[int]) error {
			if job.Value%5 == 0 {
				return errors.New("bad")
			}
			return job.Commit(ctx, func(tx *kv.Tx) error {
				each(tx)
				return nil
			})
		})
}

func TestDeletesListsOnlyWhatUsersDeleted(t *testing.T) {
	for name, upkeep := range map[string]func(*fixture){
		"workers": func(f *fixture) { f.work(func(*kv.Tx) {}) },
		"expiry": func(f *fixture) {
			require.NoError(f.t, f.store.GrantID(f.ctx, 1, 5*time.Second))
			_, err := f.store.PutWith(f.ctx, []byte("alive/1"), nil, kv.PutOptions{Lease: 1})
			require.NoError(f.t, err)
			time.Sleep(10 * time.Second)
			require.Empty(f.t, f.content("alive/"))
		},
		"locks": func(f *fixture) {
			session, err := coord.NewSession(f.ctx, f.store, coord.SessionOptions{})
			require.NoError(f.t, err)
			var last *coord.Mutex
			for _, name := range []string{"a", "b", "c"} {
				last = coord.NewMutex(session, name)
				_, err := last.Lock(f.ctx)
				require.NoError(f.t, err)
			}
			require.NoError(f.t, last.Unlock(f.ctx))
			require.NoError(f.t, session.Close(f.ctx))
			f.write(marker)
			f.write("a/boss/")
		},
		"indexes": func(f *fixture) {
			rows, index := f.newTable("t", 100)
			require.NoError(f.t, rows.On(f.store).Put(f.ctx, 1, "new"))
			require.NoError(f.t, index.Rebuild(f.ctx, f.store))
			require.NoError(f.t, table.New[int, string]("t").DropIndex(f.ctx, f.store, "value"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 1, nil, func(t *testing.T, f *fixture) { checkOmitted(f, upkeep, func() {}) })
		})
		t.Run(name+" in a snapshot", func(t *testing.T) {
			run(t, 1, shortLog, func(t *testing.T, f *fixture) { checkOmitted(f, upkeep, f.trimLog) })
		})
	}
}

func checkOmitted(f *fixture, upkeep func(*fixture), age func()) {
	f.write("mine/index/1=")
	deleted := f.write("mine/")
	upkeep(f)
	age()
	_, lines := f.deletes(undo.DeletesOptions{MinKeys: 1})
	require.Equal(f.t, []string{line(deleted, deleted, 1, "mine/index/1")}, lines)
}

func TestAJobsDeleteIsListedWithoutItsWorkersKeys(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		f.fill("a/", 12)
		f.work(func(tx *kv.Tx) { tx.DeletePrefix([]byte("a/")) })
		found, _ := f.deletes(undo.DeletesOptions{MinKeys: 1})
		require.Len(t, found.Deletes, 1)
		require.Equal(t, prefixes("a/000"), found.Deletes[0].Prefixes())
	})
}

func TestADeleteInSeveralTablesIsListedByTableAndUndoneAtOnce(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		orders, _ := f.newTable("orders", 5)
		users, _ := f.newTable("users", 5)
		f.write("notes/row/1= total=")
		require.NoError(t, kv.Update(f.ctx, f.store, func(tx *kv.Tx) error {
			orders.Delete(tx, 1)
			orders.Delete(tx, 2)
			users.Delete(tx, 1)
			tx.Delete([]byte("notes/row/1"))
			tx.Delete([]byte("total"))
			return nil
		}))
		d, parts := f.parts()
		require.Equal(t, []string{"[notes/row/1:0 orders/:2 total:0 users/:1]"}, parts)
		f.write("other=later")
		result, err := undo.Prefix(f.ctx, f.store, undo.Options{Prefixes: d.Prefixes(), Revision: d.Revision - 1})
		require.NoError(t, err)
		require.Equal(t, map[undo.Action]uint64{undo.Create: 5}, result.Keys, "a row counts once")
	})
}

func TestATableThatIsDeletedInStepsIsOneDelete(t *testing.T) {
	const n = 600
	for name, remove := range map[string]func(*fixture, *table.Table[int, string]) error{
		"query": func(f *fixture, rows *table.Table[int, string]) error {
			_, err := rows.Query().Delete(f.ctx, f.store, table.BulkOptions{BatchRows: 299})
			return err
		},
		"drop": func(f *fixture, rows *table.Table[int, string]) error {
			return rows.Drop(f.ctx, f.store, table.BulkOptions{})
		},
		"prefix": func(f *fixture, _ *table.Table[int, string]) error {
			f.fill("t/index/value/1/value/", 17000) // Many steps pass between the catalog and the rows.
			_, err := f.store.DeletePrefix(f.ctx, []byte("t/"))
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 1, nil, func(t *testing.T, f *fixture) {
				rows, _ := f.newTable("t", n)
				require.NoError(t, remove(f, rows))
				d, parts := f.parts()
				require.Equal(t, []string{"[t/:600]"}, parts)
				before, err := f.store.Range(f.ctx, kv.RangeOptions{Prefix: []byte("t/row/"), Revision: d.Revision - 1})
				require.NoError(t, err)
				require.Len(t, before.Items, n)
			})
		})
	}
}
