package table_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

type (
	visitor       struct{ Logins int8 }
	bannedVisitor struct {
		Logins int
		Banned bool
	}
)

// putsWithoutARead returns each call that stores the row "ann" without reading it.
func putsWithoutARead[V any](ctx context.Context, db kv.DB, to *table.Table[string, V], v V) map[string]func() error {
	rows := maps.All(map[string]V{"ann": v, "bob": v})
	return map[string]func() error{
		"Put":     func() error { return to.On(db).Put(ctx, "ann", v) },
		"PutWith": func() error { return to.On(db).PutWith(ctx, "ann", v, table.PutOptions{TTL: time.Hour}) },
		"PutAll": func() error {
			return kv.Update(ctx, db, func(tx *kv.Tx) error {
				to.PutAll(tx, rows)
				return nil
			})
		},
		"Load": func() error {
			_, err := to.On(db).Load(ctx, rows, table.BulkOptions{})
			return err
		},
	}
}

// requireKept puts update over stored in every way, with both codecs.
func requireKept[Old, New any](t *testing.T, db kv.DB, name string, stored New, update Old, want New) {
	t.Helper()
	ctx := t.Context()
	for i, codec := range []table.Codec{nil, table.JSON{}} {
		older := table.NewWith[string, Old](fmt.Sprint(name, i), table.Options{Codec: codec})
		newer := table.NewWith[string, New](fmt.Sprint(name, i), table.Options{Codec: codec}).On(db)
		require.NoError(t, older.On(db).Put(ctx, "ann", update))
		for call, put := range putsWithoutARead(ctx, db, older, update) {
			require.NoError(t, newer.PutWith(ctx, "ann", stored, table.PutOptions{RemoveTTL: true}))
			require.NoError(t, put(), call)
			got, err := newer.Get(ctx, "ann")
			require.NoError(t, err)
			require.Equal(t, want, got, "%s%d: %s", name, i, call)
		}
	}
}

type visitors[V any] struct {
	Owner  V
	Deputy *V
	ByName map[string]V
}

func visitorsOf[V any](v V) visitors[V] { return visitors[V]{v, &v, map[string]V{"a": v}} }

func TestEveryPutKeepsTheFieldsOfAnotherVersion(t *testing.T) {
	type leaf struct{}
	type shallow struct {
		Name string
		Next *leaf
	}
	type chain struct {
		Name string
		Next *chain
	}
	onEachDB(t, func(t *testing.T, _ context.Context, db kv.DB) {
		stored, want := bannedVisitor{1, true}, bannedVisitor{2, true}
		requireKept(t, db, "flat", stored, visitor{2}, want)
		requireKept(t, db, "undecodable", bannedVisitor{1000, true}, visitor{2}, want)
		requireKept(t, db, "nested", visitorsOf(stored), visitorsOf(visitor{2}), visitorsOf(want))
		requireKept(t, db, "recursive",
			chain{"a", &chain{Name: "b"}}, shallow{"c", &leaf{}}, chain{"c", &chain{Name: "b"}})
	})
}

// These leave their names to the codec, although they have marshaling methods.
type (
	selfCodedVisitor       visitor
	selfCodedBannedVisitor bannedVisitor
)

func (v selfCodedVisitor) MarshalJSON() ([]byte, error)       { return json.Marshal(visitor(v)) }
func (v selfCodedBannedVisitor) MarshalJSON() ([]byte, error) { return json.Marshal(bannedVisitor(v)) }

func TestAPutRecordsTheNewFieldsOfATypeWithMethods(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		opts := table.Options{Codec: table.JSON{}}
		older := table.NewWith[string, selfCodedVisitor]("users", opts)
		newer := table.NewWith[string, selfCodedBannedVisitor]("users", opts)
		// In a real program, both versions of the type have one name. So the catalog lacks only the field.
		require.NoError(t, table.Prepare(ctx, store, older))
		c, err := tablecatalog.Parse([]byte(dump(t, store, "users/catalog")["users/catalog"]))
		require.NoError(t, err)
		c.Fields["()"] = append(c.Fields["()"], "table_test.selfCodedBannedVisitor (struct)")
		putRaw(t, store, "users/catalog", string(c.Marshal()))

		// One transaction leaves a first use no time to record the field in the background.
		require.NoError(t, kv.Update(ctx, store, func(tx *kv.Tx) error {
			newer.Put(tx, "ann", selfCodedBannedVisitor{1, true})
			older.Put(tx, "ann", selfCodedVisitor{2})
			return nil
		}))
		got, err := newer.On(store).Get(ctx, "ann")
		require.NoError(t, err)
		require.Equal(t, selfCodedBannedVisitor{2, true}, got)
	})
}

func TestAPutThatCannotPlaceAnotherVersionsFieldIsRefused(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		older := table.New[string, []visitor]("lists")
		newer := table.New[string, []bannedVisitor]("lists").On(store)
		require.NoError(t, newer.Put(ctx, "ann", []bannedVisitor{{1, true}}))
		for call, put := range putsWithoutARead(ctx, store, older, []visitor{{2}}) {
			require.ErrorContains(t, put(), "either changed or replaced", call)
		}
		got, err := newer.Get(ctx, "ann")
		require.NoError(t, err)
		require.Equal(t, []bannedVisitor{{1, true}}, got)
	})
}

func TestAnExpiredRowPassesNoFieldsOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, c := t.Context(), kvtest.New(t, 1)
		older, newer := table.New[string, visitor]("users"), table.New[string, bannedVisitor]("users")
		expiring := table.PutOptions{TTL: time.Hour}
		for _, key := range []string{"put", "created"} {
			require.NoError(t, newer.On(c.Store(0)).PutWith(ctx, key, bannedVisitor{1, true}, expiring))
		}
		c.Stop(0) // The leases don't count the downtime, so the rows remain in the store.
		time.Sleep(2 * time.Hour)
		c.Restart(0)
		require.Len(t, dump(t, c.Store(0), "users/row/"), 2)
		require.NoError(t, older.On(c.Store(0)).Put(ctx, "put", visitor{2}))
		require.NoError(t, older.On(c.Store(0)).Create(ctx, "created", visitor{2}))
		for _, key := range []string{"put", "created"} {
			got, err := newer.On(c.Store(0)).Get(ctx, key)
			require.NoError(t, err)
			require.Equal(t, bannedVisitor{Logins: 2}, got, key)
		}
	})
}

// rowReads counts the requests that read rows by their keys.
type rowReads struct {
	kv.DB
	requests atomic.Int64
}

func isRowKey(key []byte) bool { return strings.Contains(string(key), "/row/") }

func (r *rowReads) GetWith(ctx context.Context, key []byte, opts kv.GetOptions) (kv.GetResult, error) {
	if isRowKey(key) {
		r.requests.Add(1)
	}
	return r.DB.GetWith(ctx, key, opts)
}

func (r *rowReads) Txn(ctx context.Context, txn kv.Txn) (kv.TxnResult, error) {
	for _, op := range txn.Success {
		if op.Kind == model.OpGet && isRowKey(op.Key) {
			r.requests.Add(1)
			break
		}
	}
	return r.DB.Txn(ctx, txn)
}

// readsOfLoad returns the number of requests with which a Load of 100 rows reads them.
func readsOfLoad[V any](t *testing.T, db kv.DB, to *table.Table[string, V]) int {
	t.Helper()
	rows := map[string]V{}
	for i := range 100 {
		rows[fmt.Sprint(i)] = *new(V)
	}
	counted := &rowReads{DB: db}
	_, err := to.On(counted).Load(t.Context(), maps.All(rows), table.BulkOptions{})
	require.NoError(t, err)
	return int(counted.requests.Load())
}

func TestAPutReadsItsRowOnlyWhileItLacksAField(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, db := t.Context(), kvtest.New(t, 1).Client()
		without, with := table.New[string, visitor]("users"), table.New[string, bannedVisitor]("users")
		require.Zero(t, readsOfLoad(t, db, without), "one schema")
		require.Zero(t, readsOfLoad(t, db, with), "the version that has all fields")
		require.Equal(t, 1, readsOfLoad(t, db, without))

		erasing := table.New[string, visitor]("users")
		table.Convert(erasing, "erase", func(_ string, v visitor) (visitor, error) { return v, nil })
		require.NoError(t, table.Prepare(ctx, db, erasing))
		require.Zero(t, readsOfLoad(t, db, erasing), "after a conversion")

		require.NoError(t, with.On(db).Put(ctx, "ann", bannedVisitor{1, true}))
		require.Equal(t, 1, readsOfLoad(t, db, without), "after a rollback")
	})
}

func TestAConversionOfAnEmptyTableEndsTheReadsOfPuts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, db := t.Context(), kvtest.New(t, 1).Client()
		require.NoError(t, table.Prepare(ctx, db, table.New[string, bannedVisitor]("users")))
		erasing := table.New[string, visitor]("users")
		table.Convert(erasing, "erase", func(_ string, v visitor) (visitor, error) { return v, nil })
		require.NoError(t, table.Prepare(ctx, db, erasing))
		require.Zero(t, readsOfLoad(t, db, erasing))
	})
}

// The oldest releases have recorded no fields, so only the row shows theirs.
func TestARowThatWasReadKeepsAFieldWhichTheCatalogLacks(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		type older struct{ Logins int }
		without := table.New[string, older]("users")
		require.NoError(t, table.Prepare(ctx, store, without))
		catalog, err := store.Get(ctx, []byte("users/catalog"))
		require.NoError(t, err)
		with := table.New[string, bannedVisitor]("users")
		require.NoError(t, table.Prepare(ctx, store, with))
		require.NoError(t, with.On(store).Put(ctx, "ann", bannedVisitor{1, true}))
		_, err = store.Put(ctx, catalog.Key, catalog.Value)
		require.NoError(t, err)

		require.NoError(t, kv.Update(ctx, store, func(tx *kv.Tx) error {
			row, err := without.Get(tx, "ann")
			if err != nil {
				return err
			}
			row.Logins++
			without.Put(tx, "ann", row)
			return nil
		}))
		got, err := with.On(store).Get(ctx, "ann")
		require.NoError(t, err)
		require.Equal(t, bannedVisitor{2, true}, got)
	})
}
