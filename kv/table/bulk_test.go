package table_test

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// people is a table with one index of each sort.
type people struct {
	*table.Table[int, user]
	byEmail, byCity, byTag *table.Secondary[string, int, user]
}

func newPeople() people {
	t := table.New[int, user]("people")
	return people{t, table.UniqueIndex(t, "email", email), table.Index(t, "city", city),
		table.MultiIndex(t, "tag", tags)}
}

func (p people) verify(t *testing.T, db kv.DB) {
	t.Helper()
	for _, x := range []*table.Secondary[string, int, user]{p.byEmail, p.byCity, p.byTag} {
		require.NoError(t, x.Verify(t.Context(), db))
	}
}

func person(i int) user {
	return user{Email: fmt.Sprint(i, "@x"), City: []string{"Oslo", "Rome"}[i%2], Tags: []string{"a", "b"}}
}

// persons yields the rows 0 to n-1.
func persons(n int) iter.Seq2[int, user] {
	return func(yield func(int, user) bool) {
		for i := 0; i < n && yield(i, person(i)); i++ {
		}
	}
}

func TestBulkCallsKeepIndexesRightAndCanBeRepeated(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		p := newPeople()
		// interrupt runs a call that is canceled after its second batch, and then runs it again.
		interrupt := func(call func(context.Context, table.BulkOptions) error) {
			canceled, cancel := context.WithCancel(ctx)
			defer cancel()
			opts := table.BulkOptions{BatchRows: 7, Progress: func(rows int) {
				p.verify(t, db)
				if rows > 7 {
					cancel()
				}
			}}
			require.ErrorIs(t, call(canceled, opts), context.Canceled)
			require.NoError(t, call(ctx, opts))
		}
		var counts []int
		count := func(n int, err error) error {
			counts = append(counts, n)
			return err
		}
		interrupt(func(ctx context.Context, opts table.BulkOptions) error {
			return count(p.On(db).Load(ctx, persons(60), opts))
		})
		interrupt(func(ctx context.Context, opts table.BulkOptions) error {
			return count(p.byCity.Where("Rome").Reverse().Delete(ctx, db, opts))
		})
		require.Equal(t, []int{14, 60, 14, 16}, counts)
		require.Empty(t, keysOf(t, p.byCity.Where("Rome").Rows(ctx, db)))
		require.Len(t, keysOf(t, p.Query().Rows(ctx, db)), 30)

		interrupt(func(ctx context.Context, opts table.BulkOptions) error { return p.Drop(ctx, db, opts) })
		require.Empty(t, dump(t, db, "people/"))
		require.NoError(t, p.On(db).Put(ctx, 1, person(1)))
		require.Equal(t, []int{1}, keysOf(t, p.byCity.Where("Rome").Rows(ctx, db)))
	})
}

func TestLoadSplitsBatchesThatAreTooLarge(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		p := newPeople()
		opts := table.BulkOptions{BatchRows: 4096}
		loaded, err := p.On(store).Load(ctx, persons(2200), opts)
		require.NoError(t, err)
		require.Equal(t, 2200, loaded)
		deleted, err := p.byTag.Query().Delete(ctx, store, opts)
		require.NoError(t, err)
		require.Equal(t, 2200, deleted, "a row with two values counts once")
		require.Len(t, dump(t, store, "people/"), 2, "the catalog and the ID counter")
	})
}

func TestLoadStoresExactlyTheRowsBeforeARefusedOne(t *testing.T) {
	for name, bad := range map[string]user{
		"duplicate": person(3),
		"too large": {Email: "large", Tags: []string{strings.Repeat("x", 5000)}},
	} {
		t.Run(name, func(t *testing.T) {
			onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
				p := newPeople()
				rows := slices.Collect(maps.Values(maps.Collect(persons(10))))
				rows = append(rows, bad, person(11))
				loaded, err := p.On(store).Load(ctx, slices.All(rows), table.BulkOptions{BatchRows: 4})
				require.ErrorContains(t, err, "10")
				require.Equal(t, 10, loaded)
				require.Len(t, keysOf(t, p.Query().Rows(ctx, store)), 10)
				p.verify(t, store)
			})
		})
	}
}

func TestDeleteSparesARowThatStopsMatchingBeforeTheCommit(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		p := newPeople()
		_, err := p.On(store).Load(ctx, persons(4), table.BulkOptions{})
		require.NoError(t, err)
		move := sync.OnceFunc(func() {
			var other sync.WaitGroup
			other.Go(func() { assert.NoError(t, p.On(store).Put(ctx, 0, user{Email: "0@x", City: "Bern"})) })
			other.Wait()
		})
		deleted, err := p.byCity.Where("Oslo").Filter(func(int, user) bool {
			move()
			return true
		}).Delete(ctx, store, table.BulkOptions{})
		require.NoError(t, err)
		require.Equal(t, 1, deleted)
		require.Equal(t, []int{0, 1, 3}, keysOf(t, p.Query().Rows(ctx, store)))
	})
}

func TestDeleteRemovesAnUnreadableRowOnlyByItsKey(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		p := newPeople()
		_, err := p.On(store).Load(ctx, persons(5), table.BulkOptions{})
		require.NoError(t, err)
		putRaw(t, store, "people/row/00000000000000000001", "\xc1")
		all := p.Query().Filter(func(int, user) bool { return true })
		deleted, err := all.Delete(ctx, store, table.BulkOptions{BatchRows: 2})
		require.ErrorAs(t, err, new(*table.DecodeError))
		require.Equal(t, 4, deleted)
		deleted, err = p.Query().Delete(ctx, store, table.BulkOptions{})
		require.NoError(t, err)
		require.Equal(t, 1, deleted)
		p.verify(t, store)
	})
}

func TestDropGoesByNameAndSparesOtherTables(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		p := newPeople()
		for i := range 40 { // The later ones share a lease.
			require.NoError(t, p.On(db).PutWith(ctx, i, person(i), table.PutOptions{TTL: time.Hour}))
		}
		_, err := table.NextID(ctx, db, p.Table)
		require.NoError(t, err)
		require.NoError(t, table.New[int, int]("people/last-id").On(db).Put(ctx, 1, 1))
		inner := dump(t, db, "people/last-id/")
		require.NoError(t, table.New[string, bool]("people").Drop(ctx, db, table.BulkOptions{BatchRows: 5}))
		require.Equal(t, inner, dump(t, db, "people/"))
	})
}

func TestARowThatIsPutAfterADropIsNotMigrated(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		cents := table.New[int, int]("prices").Migrate("cents", func(_ int, price *int) error {
			*price *= 100
			return nil
		})
		require.NoError(t, cents.On(store).Put(ctx, 1, 500))
		require.NoError(t, table.New[int, int]("prices").Drop(ctx, store, table.BulkOptions{}))
		require.NoError(t, cents.On(store).Put(ctx, 1, 500))
		require.NoError(t, table.Prepare(ctx, store, cents))
		price, err := cents.On(store).Get(ctx, 1)
		require.NoError(t, err)
		require.Equal(t, 500, price)
	})
}

func TestFilteredPagesAreFull(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		p := newPeople()
		_, err := p.On(db).Load(ctx, persons(100), table.BulkOptions{})
		require.NoError(t, err)
		fives := p.byCity.Where("Oslo").Filter(func(id int, _ user) bool { return id%5 == 0 })
		query := fives.Filter(func(_ int, u user) bool { return u.Email != "90@x" })
		var pages [][]int
		for cursor := table.Cursor(""); cursor != "" || pages == nil; {
			var rows []table.Row[int, user]
			rows, cursor, err = query.After(cursor).Page(ctx, db, 3)
			require.NoError(t, err)
			pages = append(pages, nil)
			for _, row := range rows {
				pages[len(pages)-1] = append(pages[len(pages)-1], row.Key)
			}
		}
		require.Equal(t, [][]int{{0, 10, 20}, {30, 40, 50}, {60, 70, 80}}, pages)
		count, err := fives.Count(ctx, db)
		require.NoError(t, err)
		require.Equal(t, 10, count)
		last, err := query.Reverse().First(ctx, db)
		require.NoError(t, err)
		require.Equal(t, 80, last.Key)
	})
}

func TestConcurrentInsertsWithGeneratedIDsNeverRepeat(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		p := newPeople()
		require.NoError(t, p.On(db).Put(ctx, 1000, person(1000)))
		var inserts sync.WaitGroup
		for range 16 {
			inserts.Go(func() {
				attempts := 0
				assert.NoError(t, kv.Update(ctx, db, func(tx *kv.Tx) error {
					attempts++
					id, err := table.NextID(tx.Context(), db, p.Table)
					if err != nil {
						return err
					}
					return p.Create(tx, id, person(id))
				}))
				assert.Equal(t, 1, attempts)
			})
		}
		inserts.Wait()
		keys := keysOf(t, p.Query().From(1001).Rows(ctx, db))
		require.Len(t, keys, 16)
		require.NoError(t, p.On(db).Delete(ctx, keys[15]))
		next, err := table.NextID(ctx, db, p.Table)
		require.NoError(t, err)
		require.Equal(t, keys[15]+1, next)
	})
}

func TestGeneratedIDsStayInTheRangeOfTheKey(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		small := table.New[int8, bool]("small")
		require.NoError(t, small.On(store).Put(ctx, -5, true))
		id, err := table.NextID(ctx, store, small)
		require.NoError(t, err)
		require.EqualValues(t, 1, id)
		require.NoError(t, small.On(store).Put(ctx, math.MaxInt8, true))
		_, err = table.NextID(ctx, store, small)
		require.ErrorContains(t, err, "128 does not fit a key of type int8")

		large := table.New[uint64, bool]("large")
		require.NoError(t, large.On(store).Put(ctx, math.MaxUint64, true))
		_, err = table.NextID(ctx, store, large)
		require.ErrorContains(t, err, "no int64 is greater")
	})
}

func TestIDsAreGeneratedForMoreRowsThanATransactionMayVisit(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		flags := table.New[int, bool]("flags")
		rows := make([]bool, kvlimit.MaxTxnVisits+1)
		_, err := flags.On(store).Load(ctx, slices.All(rows), table.BulkOptions{BatchRows: 4096})
		require.NoError(t, err)
		id, err := table.NextID(ctx, store, flags)
		require.NoError(t, err)
		require.Equal(t, len(rows), id)
	})
}

func TestNoLoadedKeyIsGeneratedAgain(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		flags := table.New[int, bool]("flags")
		loadAndDelete := func(db kv.DB, keys ...int) error {
			_, err := flags.On(db).Load(ctx, func(yield func(int, bool) bool) {
				for i := 0; i < len(keys) && yield(keys[i], true); i++ {
				}
			}, table.BulkOptions{})
			require.NoError(t, err)
			return flags.On(db).Delete(ctx, slices.Max(keys))
		}
		overtaken := &interposed{db, "flags/row/", func() error { return loadAndDelete(db, -4, 500, 2) }}
		require.NoError(t, loadAndDelete(db, 1))
		require.NoError(t, loadAndDelete(overtaken, 30))
		id, err := table.NextID(ctx, db, flags)
		require.NoError(t, err)
		require.Equal(t, 501, id)
	})
}

func TestLoadNeedsNoSpaceOrRightForTheCounter(t *testing.T) {
	for _, refusal := range []error{kv.ErrQuota, client.ErrDenied} {
		onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
			flags := table.New[int, bool]("flags").On(refuseWrite(store, "flags/last-id", refusal))
			loaded, err := flags.Load(ctx, slices.All([]bool{true, false, true}), table.BulkOptions{})
			require.NoError(t, err)
			require.Equal(t, 3, loaded)
			require.Len(t, dump(t, store, "flags/row/"), 3)
		})
	}
}

func TestEveryRowOfALoadKeepsTheFieldsThatTheProgramLacks(t *testing.T) {
	type older struct{ Name string }
	type newer struct{ Name, City string }
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		wide := table.New[int, newer]("people").On(db)
		_, err := wide.Load(ctx, slices.All(slices.Repeat([]newer{{"old", "Oslo"}}, 9)), table.BulkOptions{})
		require.NoError(t, err)
		narrow := table.New[int, older]("people").On(db)
		_, err = narrow.Load(ctx, slices.All(slices.Repeat([]older{{"new"}}, 9)), table.BulkOptions{BatchRows: 3})
		require.NoError(t, err)
		for id := range 9 {
			row, err := wide.Get(ctx, id)
			require.NoError(t, err)
			require.Equal(t, newer{"new", "Oslo"}, row)
		}
	})
}

// sameBytes is a codec that returns a row's own memory.
type sameBytes struct{}

func (sameBytes) Marshal(value any) ([]byte, error) { return value.([]byte), nil }

func (sameBytes) Unmarshal(data []byte, pointer any) error {
	*pointer.(*[]byte) = slices.Clone(data)
	return nil
}

func TestTheRowsOfALoadMayShareMemory(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		blobs := table.NewWith[int, []byte]("blobs", table.Options{Codec: sameBytes{}}).On(db)
		_, err := blobs.Load(ctx, func(yield func(int, []byte) bool) {
			for row := []byte{0}; row[0] < 3 && yield(int(row[0]), row); row[0]++ {
			}
		}, table.BulkOptions{})
		require.NoError(t, err)
		for id := range 3 {
			row, err := blobs.Get(ctx, id)
			require.NoError(t, err)
			require.Equal(t, []byte{byte(id)}, row)
		}
	})
}

// countingBuffer counts how often a transaction waits for a table.
type countingBuffer struct {
	txscope.Buffer
	writes int
}

func (b *countingBuffer) BeginWrite(table string) error {
	b.writes++
	return b.Buffer.BeginWrite(table)
}

func TestPutAllWaitsForItsTableOnce(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		names := table.New[int, string]("names")
		require.NoError(t, kv.Update(ctx, db, func(tx *kv.Tx) error {
			counter := &countingBuffer{Buffer: tx.Internal().Buffer}
			tx.Internal().Buffer = counter
			names.PutAll(tx, slices.All([]string{"a", "b", "c"}))
			assert.Equal(t, 1, counter.writes)
			return nil
		}))
	})
}
