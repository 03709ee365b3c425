package table_test

import (
	"context"
	"fmt"
	"iter"
	"math/big"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

type user struct {
	Email, City string
	Tags        []string
}

func city(u user) string   { return u.City }
func email(u user) string  { return u.Email }
func tags(u user) []string { return u.Tags }

func newUsers() *table.Table[string, user] { return table.New[string, user]("users") }

// onStore runs test on an embedded store, in virtual time.
func onStore(t *testing.T, test func(t *testing.T, ctx context.Context, store *kv.Store)) {
	synctest.Test(t, func(t *testing.T) { test(t, t.Context(), kvtest.New(t, 1).Store(0)) })
}

// onEachDB runs test on an embedded store, a client and a session.
func onEachDB(t *testing.T, test func(t *testing.T, ctx context.Context, db kv.DB)) {
	for name, open := range map[string]func(*testing.T, *kvtest.Cluster) kv.DB{
		"store":  func(_ *testing.T, c *kvtest.Cluster) kv.DB { return c.Store(0) },
		"client": func(_ *testing.T, c *kvtest.Cluster) kv.DB { return c.Client() },
		"session": func(t *testing.T, c *kvtest.Cluster) kv.DB {
			session, err := coord.NewSession(t.Context(), c.Client(), coord.SessionOptions{})
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, session.Close(context.Background())) })
			return session
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, t.Context(), open(t, kvtest.New(t, 1))) })
		})
	}
}

func keysOf[K, V any](t *testing.T, rows iter.Seq2[table.Row[K, V], error]) (keys []K) {
	t.Helper()
	for row, err := range rows {
		require.NoError(t, err)
		keys = append(keys, row.Key)
	}
	return keys
}

// dump returns the raw keys and values under prefix.
func dump(t *testing.T, db kv.DB, prefix string) map[string]string {
	t.Helper()
	result, err := db.Range(t.Context(), kv.RangeOptions{Prefix: []byte(prefix)})
	require.NoError(t, err)
	all := map[string]string{}
	for _, item := range result.Items {
		all[string(item.Key)] = string(item.Value)
	}
	return all
}

func putRaw(t *testing.T, db kv.DB, key, value string) {
	t.Helper()
	_, err := db.Put(t.Context(), []byte(key), []byte(value))
	require.NoError(t, err)
}

func TestRowOperations(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		users := newUsers().On(db)
		_, err := users.Get(ctx, "ann")
		require.ErrorIs(t, err, kv.ErrNotFound)
		require.ErrorContains(t, err, "users/row/ann")
		require.NoError(t, users.Create(ctx, "ann", user{City: "Oslo"}))
		require.ErrorIs(t, users.Create(ctx, "ann", user{}), table.ErrExists)
		require.NoError(t, users.Put(ctx, "ann", user{City: "Rome"}))
		got, err := users.Get(ctx, "ann")
		require.NoError(t, err)
		require.Equal(t, user{City: "Rome"}, got)
		require.Len(t, dump(t, db, "users/"), 2, "a plain table has only its catalog and its rows")
		require.NoError(t, users.Delete(ctx, "ann"))
		require.NoError(t, users.Delete(ctx, "ann"))
		require.Len(t, dump(t, db, "users/"), 1)
	})
}

// This layout is stored, and docs/internals/format.md describes it.
func TestTableFormat(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		createLegacy(t, store, "users")
		users := newDirectory(false).users
		table.SetBuild(users, "b1")
		ann := user{Email: "a@x", Tags: []string{"on call", "dev", "dev"}}
		earliest := time.Now().Add(time.Hour)
		require.NoError(t, users.On(store).PutWith(ctx, "ann", ann, table.PutOptions{TTL: time.Hour}))
		// The put may conflict with the table's first use, and then takes its deadline after a pause.
		due, err := strconv.ParseInt(dump(t, store, "users/due/")["users/due/ann"], 10, 64)
		require.NoError(t, err)
		require.WithinRange(t, time.UnixMicro(due), earliest.Truncate(time.Microsecond), time.Now().Add(time.Hour))
		deadline := fmt.Sprint(due)
		require.NoError(t, table.MultiIndex(users, "tag", tags).Build(ctx, store))
		require.Equal(t, map[string]string{
			"users/catalog": `{"format":1,"ttl":true,"encoding":{"codec":"msgpack","key":"string","value":"map"},` +
				`"indexes":{` +
				`"email":{"state":"ready","generation":1,"type":"string","unique":true,"marks":true},` +
				`"tag":{"state":"ready","generation":1,"type":"string","marks":true}},` +
				`"fields":{"# builds":["b1"],"# versions":["f249719eaa356de1"],"()":["struct"],"City":["string"],` +
				`"Email":["string"],"Tags":["list"],"Tags()":["slice"],"Tags[]":["string"]}}`,
			"users/due/ann":                        deadline,
			"users/index/email/1/row/ann":          "a@x ",
			"users/index/email/1/value/a@x ann":    "",
			"users/index/tag/1/scan":               "\x82\xa4next\xc4\x04ann\x00\xa4rows\x01",
			"users/index/tag/1/row/ann":            "dev \non!`call ",
			"users/index/tag/1/value/dev ann":      "",
			"users/index/tag/1/value/on!`call ann": "",
			"users/row/ann": "\x83\xa5Email\xa3a@x\xa4City\xa0" +
				"\xa4Tags\x93\xa7on call\xa3dev\xa3dev",
			"users/ttl/ann": "",
		}, dump(t, store, "users/"))

		putRaw(t, store, "users/catalog", `{"format":3}`)
		require.ErrorContains(t, users.On(store).Put(ctx, "bob", user{}), "expected format 1 or 2, found 3")
	})
}

func roundTrip[V any](t *testing.T, db kv.DB, codec table.Codec, value V) {
	t.Helper()
	declared := table.NewWith[int, V]("values", table.Options{Codec: codec})
	values := declared.On(db)
	require.NoError(t, values.Put(t.Context(), 1, value))
	got, err := values.Get(t.Context(), 1)
	require.NoError(t, err)
	require.Equal(t, value, got)
	require.NoError(t, declared.Drop(t.Context(), db, table.BulkOptions{}))
}

func TestValuesAreReadBackAsTheyWerePut(t *testing.T) {
	// Both fields have marshaling methods with pointer receivers.
	type invoice struct {
		Amount big.Int
		Link   url.URL
	}
	onStore(t, func(t *testing.T, _ context.Context, store *kv.Store) {
		for _, codec := range []table.Codec{nil, table.JSON{}} {
			roundTrip(t, store, codec, invoice{*big.NewInt(42), url.URL{Path: "/42"}})
			roundTrip(t, store, codec, *big.NewInt(42))
			roundTrip(t, store, codec, &user{City: "Oslo"})
			roundTrip(t, store, codec, []byte("raw"))
			roundTrip(t, store, codec, time.Time{})
			roundTrip[*user](t, store, codec, nil)
			roundTrip[[]string](t, store, codec, nil)
			roundTrip[any](t, store, codec, nil)
		}
	})
}

func TestStructsGainAndLoseFields(t *testing.T) {
	type later struct {
		_    struct{} `table:"removed=Email,removed=Tags"`
		City string
		Age  int
	}
	for _, codec := range []table.Codec{nil, table.JSON{}} {
		onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
			opts := table.Options{Codec: codec}
			old := table.NewWith[string, user]("users", opts).On(store)
			require.NoError(t, old.Put(ctx, "ann", user{Email: "a@x", City: "Oslo", Tags: []string{"a"}}))
			got, err := table.NewWith[string, later]("users", opts).On(store).Get(ctx, "ann")
			require.NoError(t, err)
			require.Equal(t, later{City: "Oslo"}, got)
		})
	}
}

func TestUndecodableRowsAreNamedAndCanBeRepaired(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		users := newUsers()
		byCity := table.Index(users, "city", city)
		for _, name := range []string{"ann", "bob", "cy"} {
			require.NoError(t, users.On(store).Put(ctx, name, user{City: "Oslo"}))
		}
		putRaw(t, store, "users/row/ann", "\x80trailing")
		putRaw(t, store, "users/row/bob", "\x81\xa4Tags\xdd\xff\xff\xff\xff")
		_, err := users.On(store).Get(ctx, "ann")
		var undecodable *table.DecodeError
		require.ErrorAs(t, err, &undecodable)
		require.Equal(t, "ann", undecodable.Key)
		require.ErrorContains(t, err, "users/row/ann")

		rows, next, err := byCity.Query().Page(ctx, store, 2)
		require.ErrorContains(t, err, "users/row/bob")
		require.Empty(t, rows)
		require.Equal(t, []string{"cy"}, keysOf(t, byCity.Query().After(next).Rows(ctx, store)))
		var failed []string
		for row, err := range users.Query().Rows(ctx, store) {
			if err != nil {
				failed = append(failed, row.Key)
			}
		}
		require.Equal(t, []string{"ann", "bob"}, failed)

		require.NoError(t, kv.Update(ctx, store, func(tx *kv.Tx) error {
			_, err := users.Get(tx, "ann")
			require.ErrorAs(t, err, &undecodable)
			users.Put(tx, "ann", user{City: "Rome"})
			users.Delete(tx, "bob")
			return nil
		}))
		require.NoError(t, byCity.Verify(ctx, store))
		require.Equal(t, []string{"cy", "ann"}, keysOf(t, byCity.Query().Rows(ctx, store)))

		putRaw(t, store, "maps/row/m", "\x81\x90\x01") // an unhashable key
		_, err = table.New[string, map[any]any]("maps").On(store).Get(ctx, "m")
		require.ErrorAs(t, err, &undecodable)
	})
}

func TestInvalidWritesChangeNothing(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		users := newUsers()
		table.MultiIndex(users, "tag", tags)
		on, long := users.On(store), strings.Repeat("x", 4090)
		for want, err := range map[string]error{
			"at most 4096 bytes": on.Put(ctx, long, user{}),
			"expected an entry":  on.Put(ctx, "a", user{Tags: []string{long}}),
			"found 20000 values": on.Put(ctx, "a", userWithTags(20000, 1)),
			"ttl: expected 1s":   on.PutWith(ctx, "a", user{}, table.PutOptions{TTL: -1}),
			"at most one of":     on.PutWith(ctx, "a", user{}, table.PutOptions{TTL: time.Hour, KeepTTL: true}),
			"years 0 to 9999":    table.New[time.Time, int]("users").On(store).Put(ctx, time.Unix(1e12, 0), 1),
			"chan int":           table.New[int, chan int]("users").On(store).Put(ctx, 1, make(chan int)),
		} {
			require.ErrorAs(t, err, new(*kv.InvalidError))
			require.ErrorContains(t, err, want)
		}
		err := kv.Update(ctx, store, func(tx *kv.Tx) error {
			users.Put(tx, "fine", user{})
			users.Put(tx, long, user{})
			return nil
		})
		require.ErrorIs(t, err, kv.ErrTooLarge)
		require.Empty(t, dump(t, store, "users/"))
	})
}

func TestRowsExpireWithTheirEntries(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		users := newUsers()
		table.Index(users, "city", city)
		put := func(name string, opts table.PutOptions) {
			require.NoError(t, users.On(db).PutWith(ctx, name, user{City: "Oslo", Tags: []string{"t"}}, opts))
		}
		for _, name := range []string{"expires", "kept", "cleared", "extended"} {
			put(name, table.PutOptions{TTL: 5 * time.Second})
		}
		byTag := table.MultiIndex(users, "tag", tags)
		require.NoError(t, byTag.Build(ctx, db))
		put("kept", table.PutOptions{KeepTTL: true})
		put("cleared", table.PutOptions{RemoveTTL: true})
		put("extended", table.PutOptions{TTL: 10 * time.Second})
		time.Sleep(7 * time.Second)
		require.Equal(t, []string{"cleared", "extended"}, keysOf(t, byTag.Where("t").Rows(ctx, db)))
		time.Sleep(5 * time.Second)
		require.NoError(t, users.On(db).Delete(ctx, "cleared"))
		require.Len(t, dump(t, db, "users/"), 2, "the catalog and the position of the build")
	})
}

func TestLeasesDoNotPileUp(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		users, hour := newUsers(), table.PutOptions{TTL: time.Hour}
		ttlLeases := func() (n int) {
			synctest.Wait()
			time.Sleep(time.Second)
			all, err := store.Leases(ctx)
			require.NoError(t, err)
			for _, lease := range all {
				if lease.TTL == time.Hour {
					n++
				}
			}
			return n
		}
		for range 5 {
			require.NoError(t, kv.Update(ctx, store, func(tx *kv.Tx) error {
				for _, name := range []string{"ann", "bob", "ann"} {
					users.PutWith(tx, name, user{}, hour)
				}
				return nil
			}))
		}
		require.ErrorIs(t, users.On(store).CreateWith(ctx, "ann", user{}, hour), table.ErrExists)
		require.Equal(t, 2, ttlLeases())

		mine, err := store.Grant(ctx, time.Minute)
		require.NoError(t, err)
		require.NoError(t, users.On(store).PutWith(ctx, "ann", user{}, table.PutOptions{Lease: mine}))
		require.NoError(t, users.On(store).Delete(ctx, "ann"))
		require.NoError(t, users.On(store).Delete(ctx, "bob"))
		require.Zero(t, ttlLeases())
		require.NoError(t, store.KeepAlive(ctx, mine), "the caller's lease is not revoked")
	})
}

func TestARowThatIsPutWithItsOwnLeaseRemains(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		users := newUsers().On(store)
		require.NoError(t, users.PutWith(ctx, "ann", user{}, table.PutOptions{TTL: time.Hour}))
		item, err := store.Get(ctx, []byte("users/row/ann"))
		require.NoError(t, err)
		require.NoError(t, users.PutWith(ctx, "ann", user{City: "Rome"}, table.PutOptions{Lease: item.Lease}))
		got, err := users.Get(ctx, "ann")
		require.NoError(t, err)
		require.Equal(t, "Rome", got.City)

		require.NoError(t, users.Delete(ctx, "ann"))
		require.ErrorIs(t, store.KeepAlive(ctx, item.Lease), kv.ErrLeaseNotFound)
	})
}

func TestRowsThatLostTheirLeaseInARestoreCanBeWritten(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		users := newUsers()
		byCity := table.Index(users, "city", city)
		require.NoError(t, users.On(store).PutWith(ctx, "ann", user{}, table.PutOptions{TTL: time.Hour}))
		for key, value := range dump(t, store, "users/") {
			putRaw(t, store, key, value)
		}
		require.NoError(t, users.On(store).Put(ctx, "ann", user{City: "Oslo"}))
		require.NoError(t, byCity.Verify(ctx, store))
		require.Empty(t, dump(t, store, "users/ttl/"))
	})
}

func TestWatchAndMirrorSeeOnlyRows(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		users := newUsers()
		table.Index(users, "city", city)
		require.NoError(t, users.On(db).Put(ctx, "ann", user{City: "Oslo"}))
		cache := users.Mirror(ctx, db)
		defer cache.Close()
		var seen []string
		for batch, err := range users.Watch(ctx, db, table.WatchOptions{Initial: true, Previous: true}) {
			require.NoError(t, err)
			if seen == nil {
				require.NoError(t, users.On(db).Put(ctx, "ann", user{City: "Rome"}))
				putRaw(t, db, "users/row/bad", "text")
				require.NoError(t, users.On(db).Put(ctx, "bob", user{City: "Bern"}))
				require.NoError(t, users.On(db).Delete(ctx, "bob"))
			}
			for _, e := range batch.Events {
				seen = append(seen, fmt.Sprint(e.Revision, " ", e.Key, " ", e.Value.City, " ", e.Deleted,
					e.Previous, e.Err != nil))
			}
			if len(seen) >= 5 {
				break
			}
		}
		require.Equal(t, []string{
			"1 ann Oslo false <nil> false", "2 ann Rome false &{ Oslo []} false", "3 bad  false <nil> true",
			"4 bob Bern false <nil> false", "5 bob  true &{ Bern []} false",
		}, seen)

		snapshot, err := cache.Sync(ctx)
		require.NoError(t, err)
		require.Equal(t, 2, snapshot.Len())
		ann, err := snapshot.Get("ann")
		require.NoError(t, err)
		require.Equal(t, "Rome", ann.City)
		_, err = snapshot.Get("bad")
		require.ErrorAs(t, err, new(*table.DecodeError))
	})
}

// onlyGet finds every key, and answers one read of the catalog. Any other call panics.
type onlyGet struct {
	kv.DB
	ranged bool
}

func (db *onlyGet) Range(context.Context, kv.RangeOptions) (kv.RangeResult, error) {
	if db.ranged {
		panic("the catalog was read again")
	}
	db.ranged = true
	return kv.RangeResult{}, nil
}

func (*onlyGet) Get(_ context.Context, key []byte) (kv.Item, error) { return kv.Item{Key: key}, nil }

// constant is a codec that does nothing, so that only the table's own allocations count.
type constant struct{ table.JSON }

func (constant) Unmarshal([]byte, any) error { return nil }

func TestTypedGetIsOneRawGetAndDecoding(t *testing.T) {
	users := table.NewWith[string, user]("users", table.Options{Codec: constant{}})
	table.Index(users, "city", city)
	on, ctx, key := users.On(&onlyGet{}), t.Context(), strings.Repeat("k", 20)
	var err error
	allocations := testing.AllocsPerRun(10, func() { _, err = on.Get(ctx, key) })
	require.NoError(t, err)
	require.LessOrEqual(t, allocations, 2.0, "the store's key and the value")
}

func TestErrorsNameARowByItsKey(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		links := table.New[int, string]("links").On(db)
		_, err := links.Get(ctx, 999)
		require.ErrorIs(t, err, kv.ErrNotFound)
		require.EqualError(t, err, "table links: row 999: "+kv.ErrNotFound.Error())
		require.NoError(t, links.Create(ctx, 7, "a"))
		require.ErrorContains(t, links.Create(ctx, 7, "b"), "table links: row 7: the row exists already")
		_, err = newUsers().On(db).Get(ctx, "ann")
		require.ErrorContains(t, err, `table users: row "ann"`)
		_, err = table.New[[2]byte, string]("hashes").On(db).Get(ctx, [2]byte{7, 0xab})
		require.ErrorContains(t, err, `table hashes: row "07ab"`)
		_, err = table.New[[]byte, string]("raw").On(db).Get(ctx, []byte("ann"))
		require.ErrorContains(t, err, `table raw: row "ann" (key "raw/row/ann")`)
		_, err = table.New[time.Time, string]("days").On(db).Get(ctx, time.Unix(1e9, 0))
		require.ErrorContains(t, err, "days/row/2001-09-09T01:46:40")
	})
}
