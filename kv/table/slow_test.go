package table_test

import (
	"context"
	"iter"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// pauseOnce runs a loop whose body calls pause for the first element.
func pauseOnce[T any](all iter.Seq2[T, error], pause func()) error {
	for _, err := range all {
		if err != nil {
			return err
		}
		pause()
		pause = func() {}
	}
	return nil
}

func TestASlowLoopHoldsItsRevision(t *testing.T) {
	pages := table.New[int, []byte]("pages")
	bySize := table.Index(pages, "size", func(page []byte) int { return len(page) })
	for name, loop := range map[string]func(ctx context.Context, db kv.DB, pause func()) error{
		"rows": func(ctx context.Context, db kv.DB, pause func()) error { return pauseOnce(pages.All(ctx, db), pause) },
		"keys": func(ctx context.Context, db kv.DB, pause func()) error {
			return pauseOnce(coord.All(ctx, db, kv.RangeOptions{MaxBytes: 1}), pause)
		},
		"Read": func(ctx context.Context, db kv.DB, pause func()) error {
			return kv.Read(ctx, db, func(tx *kv.Tx) error { return pauseOnce(bySize.Query().RowsIn(tx), pause) })
		},
		"Update": func(ctx context.Context, db kv.DB, pause func()) error {
			return kv.Update(ctx, db, func(tx *kv.Tx) error {
				tx.Put([]byte("done"), nil)
				return pauseOnce(bySize.Query().RowsIn(tx), pause)
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx := t.Context()
				c := kvtest.NewWith(t, 2, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
					opts.Groups[0].KeepHistory = 15 * time.Second
				}})
				for i := range 2 {
					require.NoError(t, pages.On(c.Store(0)).Put(ctx, i, make([]byte, 200_000)))
				}
				writeFor := func(seconds int) {
					for range seconds / 5 {
						putRaw(t, c.Store(0), "other", "")
						time.Sleep(5 * time.Second)
					}
				}
				for _, db := range []kv.DB{c.Store(0), c.Store(1), c.Client()} {
					c.SetLeader(0)
					revision, err := db.Put(ctx, []byte("other"), nil)
					require.NoError(t, err)
					pauses := 0
					require.NoError(t, loop(ctx, db, func() {
						pauses++
						writeFor(70)
						c.SetLeader(1)
						writeFor(10)
					}))
					require.Equal(t, 1, pauses)
					writeFor(90)
					_, err = db.Range(ctx, kv.RangeOptions{Revision: revision})
					require.ErrorIs(t, err, kv.ErrCompacted, "the hold ends")
				}
			})
		})
	}
}
