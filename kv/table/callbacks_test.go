package table_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

type numberTable = table.Table[int, int]

// hookedTable returns a table whose index function calls hook.
func hookedTable(name string, hook func(value int)) *numberTable {
	rows := table.New[int, int](name)
	table.Index(rows, "value", func(value int) int {
		hook(value)
		return value
	})
	return rows
}

// The inner write comes from each callback of the outer one in turn: index functions, the codec and the DB.
func TestCallbacksWriteTheirOwnTable(t *testing.T) {
	type write func(*numberTable, *kv.Tx) error
	create := func(key, value int) write {
		return func(rows *numberTable, tx *kv.Tx) error { return rows.Create(tx, key, value) }
	}
	put := func(key, value int, ttl time.Duration) write {
		return func(rows *numberTable, tx *kv.Tx) error {
			rows.PutWith(tx, key, value, table.PutOptions{TTL: ttl})
			return nil
		}
	}
	remove := func(rows *numberTable, tx *kv.Tx) error {
		rows.Delete(tx, 1)
		return nil
	}
	for name, test := range map[string]struct {
		outer, inner write
		refusal      error
		rows         int
	}{
		"another row":    {put(1, 10, 0), put(2, 20, 0), nil, 2},
		"expiring rows":  {put(1, 10, time.Hour), put(2, 20, time.Hour), nil, 2},
		"same row":       {put(1, 10, 0), put(1, 20, 0), nil, 1},
		"same expiring":  {put(1, 10, time.Hour), put(1, 20, 0), nil, 1},
		"same new key":   {create(1, 10), create(1, 20), table.ErrExists, 1},
		"same value":     {create(1, 10), create(2, 10), table.ErrDuplicate, 1},
		"delete and put": {remove, put(1, 20, 0), nil, 0},
	} {
		t.Run(name, func(t *testing.T) {
			onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
				ctx, cancel := context.WithTimeout(ctx, time.Minute)
				defer cancel()
				for turn := 1; ; turn++ {
					var inner func()
					remaining := 0
					hook := func() {
						remaining--
						if remaining == 0 {
							inner()
						}
					}
					rows := table.NewWith[int, int](fmt.Sprint("t", turn), table.Options{Codec: hookedCodec{hook: hook}})
					index := func(value int) int {
						hook()
						return value
					}
					unique, plain := table.UniqueIndex(rows, "unique", index), table.Index(rows, "plain", index)
					var results []error
					require.NoError(t, kv.Update(ctx, hookedDB{db, hook}, func(tx *kv.Tx) error {
						results = nil
						inner = func() { results = append(results, test.inner(rows, tx)) }
						remaining = turn
						err := test.outer(rows, tx)
						results = append(results, err)
						remaining = 0
						return nil
					}), turn)
					if len(results) == 1 {
						require.Greater(t, turn, 1)
						return
					}
					assert.ErrorIs(t, errors.Join(results...), test.refusal, turn)
					assert.NoError(t, errors.Join(unique.Verify(ctx, db), plain.Verify(ctx, db)), turn)
					assert.Len(t, keysOf(t, unique.Query().Rows(ctx, db)), test.rows, turn)
				}
			})
		})
	}
}

func TestCallbacksNestDeeply(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		require.NoError(t, kv.Update(ctx, store, func(tx *kv.Tx) error {
			var rows *numberTable
			var descend func(frames, value int)
			descend = func(frames, value int) {
				if frames > 0 {
					descend(frames-1, value)
				} else if value > 0 {
					rows.Put(tx, value, value)
				}
			}
			rows = hookedTable("rows", func(value int) { descend(2000, value-1) })
			descend(0, 40)
			return nil
		}))
		require.Len(t, dump(t, store, "rows/row/"), 40)
	})
}

func TestCallbacksWriteEachOthersTables(t *testing.T) {
	for _, size := range []int{2, 3} {
		onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			defer cancel()
			require.NoError(t, kv.Update(ctx, store, func(tx *kv.Tx) error {
				ring := make([]*numberTable, size)
				for i := range ring {
					ring[i] = hookedTable(fmt.Sprint("t", i), func(value int) {
						time.Sleep(time.Millisecond)
						if value > 0 {
							ring[(i+1)%size].Put(tx, -value, -value)
						}
					})
				}
				var all sync.WaitGroup
				for i := 1; i <= 5*size; i++ {
					all.Go(func() { ring[i%size].Put(tx, i, i) })
				}
				all.Wait()
				return nil
			}))
			for i := range size {
				require.Len(t, dump(t, store, fmt.Sprint("t", i, "/row/")), 10)
			}
		})
	}
}

func TestCallbacksWaitForAnotherGoroutinesWrite(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		for name, want := range map[string]error{"other": nil, "rows": context.DeadlineExceeded} {
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			err := kv.Update(ctx, store, func(tx *kv.Tx) error {
				hookedTable("rows", func(int) {
					var other sync.WaitGroup
					other.Go(func() { table.New[int, int](name).Put(tx, 2, 2) })
					other.Wait()
				}).Put(tx, 1, 1)
				return nil
			})
			cancel()
			require.ErrorIs(t, err, want)
		}
	})
}

func TestCallbacksOfAnotherTxWaitTheirTurn(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		slow := hookedTable("rows", func(int) { time.Sleep(time.Second) })
		require.NoError(t, kv.Update(ctx, store, func(shared *kv.Tx) error {
			var other sync.WaitGroup
			defer other.Wait()
			other.Go(func() {
				time.Sleep(time.Second / 2)
				assert.ErrorIs(t, kv.Update(ctx, store, func(tx *kv.Tx) (err error) {
					fast := hookedTable("rows", func(int) {})
					hookedTable("rows", func(int) { err = fast.Create(shared, 1, 2) }).Put(tx, 3, 3)
					return err
				}), table.ErrExists)
			})
			return slow.Create(shared, 1, 1)
		}))
	})
}
