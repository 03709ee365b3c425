package table_test

import (
	"context"
	"fmt"
	"iter"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// requestCounter counts a client's reads and transactions.
type requestCounter struct {
	kv.DB
	requests atomic.Int64
}

func (c *requestCounter) Get(ctx context.Context, key []byte) (kv.Item, error) {
	c.requests.Add(1)
	return c.DB.Get(ctx, key)
}

func (c *requestCounter) GetWith(ctx context.Context, key []byte, opts kv.GetOptions) (kv.GetResult, error) {
	c.requests.Add(1)
	return c.DB.GetWith(ctx, key, opts)
}

func (c *requestCounter) Range(ctx context.Context, opts kv.RangeOptions) (kv.RangeResult, error) {
	c.requests.Add(1)
	return c.DB.Range(ctx, opts)
}

func (c *requestCounter) Txn(ctx context.Context, txn kv.Txn) (kv.TxnResult, error) {
	c.requests.Add(1)
	return c.DB.Txn(ctx, txn)
}

// contacts is a table with an index of each kind.
type contacts struct {
	*table.Table[int, user]
	byEmail, byCity, byTag *table.Secondary[string, int, user]
}

func newContacts() contacts {
	c := contacts{Table: table.New[int, user]("people")}
	c.byEmail = table.UniqueIndex(c.Table, "email", email)
	c.byCity = table.Index(c.Table, "city", city)
	c.byTag = table.MultiIndex(c.Table, "tag", tags)
	return c
}

func (c contacts) verify(t *testing.T, db kv.DB) {
	t.Helper()
	require.NoError(t, c.byEmail.Verify(t.Context(), db))
	require.NoError(t, c.byCity.Verify(t.Context(), db))
	require.NoError(t, c.byTag.Verify(t.Context(), db))
}

// retag replaces the tags of the selected rows, in one transaction.
func (c contacts) retag(ctx context.Context, db kv.DB, rows func(*kv.Tx) iterOfUsers, tag string) error {
	return kv.Update(ctx, db, func(tx *kv.Tx) error {
		for row, err := range rows(tx) {
			if err != nil {
				return err
			}
			row.Value.Tags = []string{tag}
			c.PutWith(tx, row.Key, row.Value, table.PutOptions{KeepTTL: true})
		}
		return nil
	})
}

type iterOfUsers = iter.Seq2[table.Row[int, user], error]

func TestAClientWorksOnManyRowsWithFewRequests(t *testing.T) {
	const rows = 600
	for name, opts := range map[string]table.PutOptions{"lasting": {}, "with a TTL": {TTL: time.Hour}} {
		t.Run(name, func(t *testing.T) {
			onLargeStore(t, func(t *testing.T, ctx context.Context, cluster *kvtest.Cluster) {
				store, db, c := cluster.Store(0), &requestCounter{DB: cluster.Client()}, newContacts()
				require.NoError(t, kv.Update(ctx, store, func(tx *kv.Tx) error {
					for id, u := range persons(rows) {
						c.PutWith(tx, id, u, opts)
					}
					return nil
				}))
				require.NoError(t, table.Prepare(ctx, db, c.Table))
				atMost := func(want int64, what string, work func() error) {
					t.Helper()
					synctest.Wait()
					db.requests.Store(0)
					require.NoError(t, work(), what)
					assert.LessOrEqual(t, db.requests.Load(), want, what)
				}
				assertCount := func(want int, query table.Query[string, int, user]) {
					t.Helper()
					count, err := query.Count(ctx, store)
					require.NoError(t, err)
					assert.Equal(t, want, count)
				}

				atMost(40, "Verify of a unique index", func() error { return c.byEmail.Verify(ctx, db) })
				atMost(40, "Verify of several values", func() error { return c.byTag.Verify(ctx, db) })
				inOslo := c.byCity.Where("Oslo")
				atMost(30, "an update by index", func() error { return c.retag(ctx, db, inOslo.RowsIn, "c") })
				assertCount(rows/2, c.byTag.Where("c"))
				atMost(30, "an update by key", func() error { return c.retag(ctx, db, c.Query().RowsIn, "d") })
				assertCount(rows, c.byTag.Where("d"))

				atMost(100, "Rebuild", func() error { return c.byEmail.Rebuild(ctx, db) })
				next := newContacts()
				byLogin := table.UniqueIndex(next.Table, "login", func(u user) string { return u.Email + "!" })
				atMost(100, "a build of a unique index", func() error { return byLogin.Build(ctx, db) })
				next.Migrate("move", func(id int, u *user) error {
					if id%3 == 0 {
						return table.ErrDeleteRow
					}
					u.Email = fmt.Sprint(id, "@y")
					u.City = "Bern"
					return nil
				})
				atMost(100, "a migration", func() error { return table.Prepare(ctx, db, next.Table) })
				c = next
				assertCount(rows*2/3, c.byCity.Where("Bern"))
				atMost(30, "deletes in a loop", func() error {
					return kv.Update(ctx, db, func(tx *kv.Tx) error {
						for row := range c.Query().From(rows / 2).RowsIn(tx) {
							c.Delete(tx, row.Key)
						}
						return nil
					})
				})
				assertCount(rows/3, c.byEmail.Query())
				c.verify(t, store)
			})
		})
	}
}

func TestAClientFindsWhatVerifyAndMigrationsMustRefuse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, db, c := t.Context(), kvtest.New(t, 1).Client(), newContacts()
		_, err := c.On(db).Load(ctx, persons(100), table.BulkOptions{})
		require.NoError(t, err)
		assert.ErrorIs(t, kv.Update(ctx, db, func(tx *kv.Tx) error {
			for row := range c.Query().To(10).RowsIn(tx) {
				row.Value.Email = person(99).Email
				c.Put(tx, row.Key, row.Value)
			}
			return nil
		}), table.ErrDuplicate)
		for key, value := range dump(t, db, "people/index/") {
			if strings.Contains(key+value, "77@x") {
				_, err := db.Delete(ctx, []byte(key))
				require.NoError(t, err)
				assert.ErrorIs(t, c.byEmail.Verify(ctx, db), table.ErrIndexMismatch, key)
				putRaw(t, db, key, value)
			}
		}
		c.verify(t, db)
		next := newContacts().Migrate("merge", func(id int, u *user) error {
			u.Email = fmt.Sprint(id%90, "@y")
			return nil
		})
		assert.ErrorIs(t, table.Prepare(ctx, db, next), table.ErrDuplicate)
	})
}

func TestAClientReadsAheadWithinTheLimitsOfARequest(t *testing.T) {
	const small, large = 4, 8 // The large rows exceed what one request can read.
	onLargeStore(t, func(t *testing.T, ctx context.Context, cluster *kvtest.Cluster) {
		db := cluster.Client()
		people := table.New[int, user]("people")
		byEmail := table.UniqueIndex(people, "email", email)
		// These entries exceed the operations of one request.
		byPart := table.MultiIndex(people, "part", func(u user) (parts []string) {
			for i := range 1400 {
				parts = append(parts, fmt.Sprint(u.City, i))
			}
			return parts
		})
		loadMixed(t, db, people, small, large)
		require.NoError(t, byPart.Verify(ctx, db))
		require.NoError(t, kv.Update(ctx, db, func(tx *kv.Tx) error {
			for row := range people.Query().RowsIn(tx) {
				if row.Key%4 == 0 {
					row.Value.Email += ".org"
					people.Put(tx, row.Key, row.Value)
				}
			}
			return nil
		}))
		people.Migrate("shout", func(_ int, u *user) error {
			u.Email = strings.ToUpper(u.Email)
			return nil
		})
		require.NoError(t, table.Prepare(ctx, db, people))
		require.NoError(t, byEmail.Verify(ctx, db))
		require.Equal(t, []int{8}, keysOf(t, byEmail.Where("8@X.ORG").Rows(ctx, db)))
	})
}

func TestVerifyFindsTheDuplicateOfARowThatWasTakenForExpired(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		c := newContacts()
		require.NoError(t, c.On(db).PutWith(ctx, 1, person(1), table.PutOptions{TTL: time.Hour}))
		deadlines, err := db.Range(ctx, kv.RangeOptions{Prefix: []byte("people/due/")})
		require.NoError(t, err)
		require.Len(t, deadlines.Items, 1)
		deadline := deadlines.Items[0]
		setDeadline := func(value []byte) {
			_, err := db.PutWith(ctx, deadline.Key, value, kv.PutOptions{Lease: deadline.Lease})
			require.NoError(t, err)
		}
		setDeadline([]byte("1"))
		require.NoError(t, c.On(db).Put(ctx, 2, person(1)))
		c.verify(t, db)
		setDeadline(deadline.Value)
		require.ErrorIs(t, c.byEmail.Verify(ctx, db), table.ErrDuplicate)
	})
}
