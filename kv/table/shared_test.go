package table_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// emailCalls counts the calls of countedEmail, which must not be a closure.
var emailCalls atomic.Int64

func countedEmail(u user) string {
	emailCalls.Add(1)
	return u.Email
}

func plainPeople() *table.Table[int, user] { return table.New[int, user]("people") }

// loadPeople stores rows that have no index.
func loadPeople(t *testing.T, db kv.DB, rows int) {
	t.Helper()
	_, err := plainPeople().On(db).Load(t.Context(), persons(rows), table.BulkOptions{})
	require.NoError(t, err)
}

type traced struct {
	kv.DB
	request int
}

func concurrently(requests int, serve func(request int)) {
	var all sync.WaitGroup
	for i := range requests {
		all.Go(func() { serve(i) })
	}
	all.Wait()
}

// onEachWay runs a test with functions that return the DB of a request.
func onEachWay(t *testing.T, test func(t *testing.T, forRequest func() kv.DB)) {
	for _, way := range []string{"store", "client", "handle", "session", "pointer", "nested"} {
		t.Run(way, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := kvtest.New(t, 1)
				store, client := cluster.Store(0), cluster.Client()
				test(t, func() kv.DB {
					switch way {
					case "client":
						return client
					case "handle":
						return &traced{DB: client.DB(client.Group())}
					case "session":
						session, err := coord.NewSession(t.Context(), store, coord.SessionOptions{})
						assert.NoError(t, err)
						t.Cleanup(func() { _ = session.Close(context.Background()) })
						return session
					case "pointer":
						return &traced{DB: store, request: 1}
					case "nested":
						return traced{DB: &traced{DB: traced{DB: store}}}
					}
					return store
				})
			})
		})
	}
}

func TestTheTablesAndWrappersOfRequestsShareTheirWork(t *testing.T) {
	for _, rows := range []int{200, 700} {
		onEachWay(t, func(t *testing.T, forRequest func() kv.DB) {
			loadPeople(t, forRequest(), rows)
			var migrated atomic.Int64
			serve := func(int) {
				declared := plainPeople().Migrate("count", func(int, *user) error { migrated.Add(1); return nil })
				_, err := table.Index(declared, "email", countedEmail).Where("nobody").Count(t.Context(), forRequest())
				assert.NoError(t, err)
			}
			emailCalls.Store(0)
			concurrently(8, serve)
			require.EqualValues(t, rows, migrated.Load())
			if rows > 256 { // The first callers of a smaller table don't wait for each other's comparison.
				require.EqualValues(t, 2*rows, emailCalls.Load(), "one build and one comparison")
			}
			serve(0) // The build may have changed the catalog after a comparison.
			emailCalls.Store(0)
			concurrently(8, serve)
			require.Zero(t, emailCalls.Load())
		})
	}
}

func TestClosuresOfRequestsCompareALargeTableOnce(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		const rows = 1100
		loadWithCapital(t, store, rows, 1)
		var calls atomic.Int64
		concurrently(8, func(int) {
			byEmail := table.UniqueIndex(plainPeople(), "email", func(u user) string { calls.Add(1); return u.Email })
			_, err := byEmail.Where("nobody").Count(ctx, &slowRanges{store})
			assert.NoError(t, err)
		})
		require.EqualValues(t, rows, calls.Load())
	})
}

// versionedJSON is a codec with a field, so each conversion to an interface makes a copy.
type versionedJSON struct {
	table.JSON
	version string
}

func TestTablesWithEqualCodecsShareTheirComparison(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		declare := func(version string) *table.Table[int, user] {
			return table.NewWith[int, user]("people", table.Options{Codec: versionedJSON{version: version}})
		}
		callsWith := func(version string) int64 {
			emailCalls.Store(0)
			_, err := table.Index(declare(version), "email", countedEmail).Where("nobody").Count(ctx, store)
			require.NoError(t, err)
			return emailCalls.Load()
		}
		_, err := declare("a").On(store).Load(ctx, persons(100), table.BulkOptions{})
		require.NoError(t, err)
		callsWith("a")
		callsWith("a") // The build may have changed the catalog after a comparison.
		require.Zero(t, callsWith("a"))
		require.EqualValues(t, 100, callsWith("b"))
	})
}

func TestClosuresWithOneNameShareNoComparison(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		loadWithCapital(t, store, 100, 50)
		for _, build := range []string{"same", "lower", "same", "lower"} {
			_, err := table.UniqueIndex(plainPeople(), "email", new(process).emailFor(build)).Query().Count(ctx, store)
			require.Equal(t, build == "lower", errors.Is(err, table.ErrIndexMismatch), "%s: %v", build, err)
		}
	})
}

// redirected sends the ranges and gets of the table "people" to the table "others", or to another store.
type redirected struct {
	kv.DB
	to   kv.DB
	name string
}

func rename(key []byte, from, to string) []byte {
	if len(key) < len(from) || string(key[:len(from)]) != from {
		return key
	}
	return slices.Concat([]byte(to), key[len(from):])
}

func (db redirected) Range(ctx context.Context, opts kv.RangeOptions) (kv.RangeResult, error) {
	opts.From, opts.To = opts.Bounds()
	opts.From, opts.To, opts.Prefix = rename(opts.From, "people", db.name), rename(opts.To, "people", db.name), nil
	result, err := db.to.Range(ctx, opts)
	for i := range result.Items {
		result.Items[i].Key = rename(result.Items[i].Key, db.name, "people")
	}
	return result, err
}

func (db redirected) GetWith(ctx context.Context, key []byte, opts kv.GetOptions) (kv.GetResult, error) {
	result, err := db.to.GetWith(ctx, rename(key, "people", db.name), opts)
	result.Item.Key = rename(result.Item.Key, db.name, "people")
	return result, err
}

func TestAWrapperThatLeadsElsewhereSharesNoComparison(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, first, second := t.Context(), kvtest.New(t, 1).Store(0), kvtest.New(t, 1).Store(0)
		// All catalogs have the same revision, and only the first table suits lowerEmail.
		for store, address := range map[*kv.Store]string{first: "ann@x", second: "Ann@x"} {
			declared, others := plainPeople(), table.New[int, user]("others")
			table.Index(declared, "email", email)
			table.Index(others, "email", email)
			require.NoError(t, kv.Update(ctx, store, func(tx *kv.Tx) error {
				declared.Put(tx, 1, user{Email: address})
				others.Put(tx, 1, user{Email: "Ann@x"})
				return nil
			}))
		}
		lower := table.Index(plainPeople(), "email", lowerEmail)
		for _, elsewhere := range []redirected{{first, second, "people"}, {first, first, "others"}} {
			for _, db := range []kv.DB{elsewhere, &elsewhere} {
				requireCount(t, first, 0, lower.Where("nobody"))
				_, err := lower.Where("nobody").Count(ctx, db)
				require.ErrorIs(t, err, table.ErrIndexMismatch)
			}
		}
	})
}

func TestARequestDoesNotFailWithTheSessionOfAnother(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		loadPeople(t, store, 1000)
		slow := &slowRanges{store}
		session, err := coord.NewSession(ctx, slow, coord.SessionOptions{})
		require.NoError(t, err)
		go func() { _, _ = table.Index(plainPeople(), "email", email).Query().Count(ctx, session) }()
		time.Sleep(1500 * time.Millisecond)
		time.AfterFunc(time.Second, func() { _ = session.Close(ctx) })
		requireCount(t, store, 1000, table.Index(plainPeople(), "email", email).Query())
		time.Sleep(time.Minute)
	})
}

func TestTheGetsOfRequestsTryAFailingBuildOnce(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		for i := range 2 {
			require.NoError(t, plainPeople().On(store).Put(ctx, i, user{Email: "same"}))
		}
		for request := range 3 {
			emailCalls.Store(0)
			declared := plainPeople()
			table.UniqueIndex(declared, "email", countedEmail)
			require.NoError(t, errOf(declared.On(store).Get(ctx, 0)))
			time.Sleep(time.Minute)
			require.Equal(t, request == 0, emailCalls.Load() > 0)
		}
	})
}

func TestSharedWorkKeepsNoStoreInMemory(t *testing.T) {
	use := func() weak.Pointer[kv.Store] {
		store, err := kv.Open(kv.Options{Dir: t.TempDir()})
		require.NoError(t, err)
		defer store.Close()
		loadPeople(t, store, 3)
		byEmail := table.Index(plainPeople(), "email", func(u user) string { return fmt.Sprintf("%T", store) })
		requireCount(t, traced{DB: store}, 3, byEmail.Query())
		return weak.Make(store)
	}
	store := use()
	require.Eventually(t, func() bool { runtime.GC(); return store.Value() == nil }, time.Minute, 10*time.Millisecond)
}
