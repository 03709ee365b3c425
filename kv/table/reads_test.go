package table_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

type crate struct {
	Code, Note string
	Depot      int64
}

// crates is a table whose queries take several chunks and pages.
type crates struct {
	*table.Table[int64, crate]
	byCode  *table.Secondary[string, int64, crate]
	byDepot *table.Secondary[int64, int64, crate]
}

const crateCount, depotCount = 300, 3

func crateOf(id int64) crate {
	p := crate{Code: fmt.Sprintf("c%03d", id), Depot: id % depotCount, Note: fmt.Sprint("note ", id)}
	if id%50 == 7 {
		p.Note = strings.Repeat(p.Code, 40_000)
	}
	return p
}

func loadCrates(t *testing.T, db kv.DB) crates {
	p := crates{Table: table.New[int64, crate]("crates")}
	p.byCode = table.UniqueIndex(p.Table, "code", func(p crate) string { return p.Code })
	p.byDepot = table.Index(p.Table, "depot", func(p crate) int64 { return p.Depot })
	require.NoError(t, table.Prepare(t.Context(), db, p.Table))
	for first := int64(0); first < crateCount; first += 50 {
		require.NoError(t, kv.Update(t.Context(), db, func(tx *kv.Tx) error {
			for id := first; id < first+50; id++ {
				p.Put(tx, id, crateOf(id))
			}
			return nil
		}))
	}
	return p
}

func onEachEngine(t *testing.T, test func(t *testing.T, c *kvtest.Cluster)) {
	for _, engine := range []kv.EngineKind{kv.BTree, kv.Pebble} {
		t.Run(string(engine), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, kvtest.NewWith(t, 1, kvtest.Options{Engine: engine})) })
		})
	}
}

type crateRows = iter.Seq2[table.Row[int64, crate], error]

// requireCrates looks at the rows only after the loop, by when the query has reused its memory.
func requireCrates(t *testing.T, want []int64, rows crateRows) {
	t.Helper()
	var kept []table.Row[int64, crate]
	for row, err := range rows {
		require.NoError(t, err)
		kept = append(kept, row)
	}
	var got []int64
	for _, row := range kept {
		require.True(t, row.Value == crateOf(row.Key), "row %d", row.Key)
		require.NotZero(t, row.Revision)
		got = append(got, row.Key)
	}
	require.Equal(t, want, got)
}

func crateIDs(keep func(id int64) bool) (ids []int64) {
	for id := range int64(crateCount) {
		if keep(id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// requireEveryWay runs a query in both directions: in a loop, in pages, for its first row, and in a transaction.
func requireEveryWay[S any](t *testing.T, db kv.DB, q table.Query[S, int64, crate], want []int64) {
	t.Helper()
	ctx := t.Context()
	backwards := slices.Clone(want)
	slices.Reverse(backwards)
	for i, q := range []table.Query[S, int64, crate]{q, q.Reverse()} {
		want := [][]int64{want, backwards}[i]
		requireCrates(t, want, q.Rows(ctx, db))
		require.NoError(t, kv.Read(ctx, db, func(tx *kv.Tx) error {
			requireCrates(t, want, q.RowsIn(tx))
			return nil
		}))
		requireCrates(t, want, func(yield func(table.Row[int64, crate], error) bool) {
			for cursor, more := table.Cursor(""), true; more; more = cursor != "" {
				page, next, err := q.After(cursor).Page(ctx, db, 70)
				require.NoError(t, err)
				for _, row := range page {
					yield(row, nil)
				}
				cursor = next
			}
		})
		first, err := q.First(ctx, db)
		if len(want) == 0 {
			require.ErrorIs(t, err, kv.ErrNotFound)
			continue
		}
		require.NoError(t, err)
		require.True(t, first.Value == crateOf(want[0]))
	}
}

func TestAReplicaAndRequestsServeAQueryAlike(t *testing.T) {
	type wrapper struct{ *kv.Store }
	for name, legacy := range map[string]bool{"compact": false, "legacy": true} {
		t.Run(name, func(t *testing.T) {
			onEachEngine(t, func(t *testing.T, c *kvtest.Cluster) {
				store := c.Store(0)
				if legacy {
					createLegacy(t, store, "crates")
				}
				p := loadCrates(t, store)
				const expired, leased = 10, 13
				for id, ttl := range map[int64]time.Duration{expired: time.Second, leased: time.Hour} {
					require.NoError(t, p.On(store).PutWith(t.Context(), id, crateOf(id), table.PutOptions{TTL: ttl}))
				}
				time.Sleep(time.Second)
				all := crateIDs(func(id int64) bool { return id != expired })
				inDepot := func(depot int64) []int64 {
					return crateIDs(func(id int64) bool { return id != expired && id%depotCount == depot })
				}
				for _, db := range []kv.DB{store, c.Host(0).DB("kv"), wrapper{store}} {
					requireEveryWay(t, db, p.Query(), all)
					requireEveryWay(t, db, p.byDepot.Where(1), inDepot(1))
					requireEveryWay(t, db, p.byDepot.Query().From(1), append(inDepot(1), inDepot(2)...))
					requireEveryWay(t, db, p.byCode.Query().From("c011").To("c200"), all[10:199])
					requireEveryWay(t, db, p.byCode.Where("c007"), []int64{7})
					requireEveryWay(t, db, p.byCode.Where("c013"), []int64{leased})
					requireEveryWay(t, db, p.byCode.Where("c010"), nil)
					requireEveryWay(t, db, p.byCode.Where("none"), nil)
				}
			})
		})
	}
}

func TestTheBodyOfAQueryMayWriteAndQuery(t *testing.T) {
	onEachEngine(t, func(t *testing.T, c *kvtest.Cluster) {
		ctx := t.Context()
		db := c.Host(0).DB("kv")
		p := loadCrates(t, db)
		want := crateIDs(func(id int64) bool { return id%depotCount == 0 })
		requireCrates(t, want, func(yield func(table.Row[int64, crate], error) bool) {
			for row, err := range p.byDepot.Where(0).Rows(ctx, db) {
				if row.Key == 0 { // The query still sees its own revision.
					require.NoError(t, p.On(db).Delete(ctx, 297))
					require.NoError(t, p.On(db).Put(ctx, 294, crate{Code: "changed"}))
				}
				other, otherErr := p.byCode.Where(crateOf(row.Key+1).Code).First(ctx, db)
				require.NoError(t, otherErr)
				require.Equal(t, row.Key+1, other.Key)
				yield(row, err)
			}
		})
	})
}

func TestAQueryDoesNotKeepItsStoreFromClosing(t *testing.T) {
	onEachEngine(t, func(t *testing.T, c *kvtest.Cluster) {
		store := c.Store(0)
		p := loadCrates(t, store)
		var last error
		for row, err := range p.byDepot.Where(0).Rows(t.Context(), store) {
			if err == nil {
				require.True(t, row.Value == crateOf(row.Key))
			}
			if err == nil && row.Key == 0 {
				c.Stop(0)
			}
			last = err
		}
		require.ErrorIs(t, last, kv.ErrClosed)
	})
}

func TestAFailedReadEndsItsQuery(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		p := loadCrates(t, store)
		failure := errors.New("failure")
		var errs []error
		require.ErrorIs(t, kv.Read(ctx, store, func(tx *kv.Tx) error {
			for _, err := range p.Query().RowsIn(tx) {
				errs = append(errs, err)
				tx.Fail(failure)
			}
			return nil
		}), failure)
		require.Equal(t, []error{nil, failure}, errs)
	})
}

// keeper keeps what its unmarshaling methods get.
type keeper struct {
	data []byte
	self *keeper
}

func (k keeper) MarshalBinary() ([]byte, error) { return k.data, nil }
func (k keeper) MarshalJSON() ([]byte, error)   { return k.data, nil }
func (k *keeper) UnmarshalJSON(b []byte) error  { return k.UnmarshalBinary(b) }

func (k *keeper) UnmarshalBinary(data []byte) error {
	k.data = data
	k.self = k
	return nil
}

func TestUnmarshalersAndErrorsMayKeepWhatTheyGet(t *testing.T) {
	type holder struct{ Kept keeper }
	for name, codec := range map[string]table.Codec{"msgpack": nil, "json": table.JSON{}} {
		t.Run(name, func(t *testing.T) {
			onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
				rows := table.NewWith[string, holder]("rows", table.Options{Codec: codec})
				for _, key := range []string{"1", "2", "3"} {
					require.NoError(t, rows.On(store).Put(ctx, key, holder{keeper{data: []byte(key)}}))
				}
				putRaw(t, store, "rows/row/4", "\xc1")
				page, _, err := rows.Query().Page(ctx, store, 10)
				for i := range 5 { // These reuse the page's memory.
					putRaw(t, store, fmt.Sprint("rows/row/other", i), strings.Repeat("\xc1", 100))
					_, _, _ = rows.Query().From("other").Page(ctx, store, 10)
				}
				require.Len(t, page, 3)
				for _, row := range page {
					require.Equal(t, row.Key, string(row.Value.Kept.data))
					require.Equal(t, row.Key, string(row.Value.Kept.self.data))
				}
				undecodable, ok := errors.AsType[*table.DecodeError](err)
				require.True(t, ok)
				require.Equal(t, "rows/row/4", string(undecodable.StoreKey))
			})
		})
	}
}

func TestAHandlesQueryContinuesWhenItsNodeLosesTheReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		c := kvtest.New(t, 3)
		c.SetLeader(0)
		db := c.Host(2).DB("kv")
		p := loadCrates(t, db)
		all := crateIDs(func(int64) bool { return true })
		removed := c.Store(2).Group()
		requireCrates(t, all, func(yield func(table.Row[int64, crate], error) bool) {
			for row, err := range p.byCode.Query().Rows(ctx, db) {
				if err == nil && row.Key == 0 {
					_, err = c.Store(0).ChangeMembers(ctx, []kv.MemberChange{{Kind: kv.RemoveMember, ID: c.ID(2)}}, nil)
					require.Eventually(t, bridge.Group(removed).Removed, time.Minute, 10*time.Millisecond)
				}
				yield(row, err)
			}
		})
		requireEveryWay(t, db, p.Query(), all)
	})
}

func TestAHandlesQueryDoesNotContinueInTheNextStoreOfItsName(t *testing.T) {
	onEachEngine(t, func(t *testing.T, c *kvtest.Cluster) {
		ctx := t.Context()
		host := c.Host(0)
		create := func() crates {
			_, err := host.CreateGroup(ctx, kv.NewGroup{Name: "acme"})
			require.NoError(t, err)
			return loadCrates(t, host.DB("acme"))
		}
		p := create()
		var last error
		for row, err := range p.byCode.Query().Rows(ctx, host.DB("acme")) {
			if err == nil && row.Key == 0 {
				require.NoError(t, host.DropGroup(ctx, "acme"))
				create()
			}
			last = err
		}
		require.ErrorIs(t, last, kv.ErrNoGroup)
	})
}
