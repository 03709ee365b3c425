package table_test

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// onThreeNodes runs test on a cluster that node 0 leads. A call that waits for a lost majority ends with ctx.
func onThreeNodes(t *testing.T, test func(t *testing.T, ctx context.Context, cluster *kvtest.Cluster)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		test(t, ctx, kvtest.New(t, 3))
	})
}

// currentRevision also makes the replica catch up.
func currentRevision(t *testing.T, db kv.DB) kv.Revision {
	result, err := db.Range(t.Context(), kv.RangeOptions{Limit: 1})
	require.NoError(t, err)
	return result.Revision
}

// lagging is like a client whose local reads reach an outdated replica.
type lagging struct {
	kv.DB
	old kv.DB
}

// leaveBehind cuts node 2 off, so that it keeps the current revision.
func leaveBehind(t *testing.T, cluster *kvtest.Cluster) kv.DB {
	currentRevision(t, cluster.Store(2))
	cluster.Isolate(2)
	return &lagging{DB: cluster.Store(0), old: cluster.Store(2)}
}

func (l *lagging) GetWith(ctx context.Context, key []byte, opts kv.GetOptions) (kv.GetResult, error) {
	if opts.Level == kv.Local {
		return l.old.GetWith(ctx, key, opts)
	}
	return l.DB.GetWith(ctx, key, opts)
}

func (l *lagging) Range(ctx context.Context, opts kv.RangeOptions) (kv.RangeResult, error) {
	if opts.Level == kv.Local {
		return l.old.Range(ctx, opts)
	}
	return l.DB.Range(ctx, opts)
}

// userReads has every kind of read at a level. Each returns the users in Oslo, of whom only Ann can be one.
func userReads(
	ctx context.Context, db kv.DB, level kv.ReadLevel, byCity *table.Secondary[string, string, user],
	users *table.Table[string, user],
) map[string]func() (int, error) {
	inOslo := func(u user, err error) (int, error) {
		if u.City == "Oslo" {
			return 1, err
		}
		return 0, err
	}
	inTx := func(read func(*kv.Tx) (int, error)) func() (int, error) {
		return func() (n int, _ error) {
			err := kv.ReadAt(ctx, db, level, func(tx *kv.Tx) (err error) {
				n, err = read(tx)
				return err
			})
			return n, err
		}
	}
	query := byCity.Where("Oslo").At(level)
	return map[string]func() (int, error){
		"get": func() (int, error) { return inOslo(users.On(db).At(level).Get(ctx, "ann")) },
		"first": func() (int, error) {
			row, err := users.Query().At(level).First(ctx, db)
			return inOslo(row.Value, err)
		},
		"rows": func() (n int, _ error) {
			for _, err := range query.Rows(ctx, db) {
				if err != nil {
					return n, err
				}
				n++
			}
			return n, nil
		},
		"page": func() (int, error) {
			rows, _, err := query.Page(ctx, db, 10)
			return len(rows), err
		},
		"count":             func() (int, error) { return query.Count(ctx, db) },
		"transaction get":   inTx(func(tx *kv.Tx) (int, error) { return inOslo(users.Get(tx, "ann")) }),
		"transaction count": inTx(byCity.Where("Oslo").CountIn),
	}
}

// requireInOslo makes each kind of read as the first of a new process, and then again.
func requireInOslo(t *testing.T, ctx context.Context, db kv.DB, level kv.ReadLevel, want int, migrate bool) {
	t.Helper()
	declare := func() map[string]func() (int, error) {
		users := newUsers()
		if migrate {
			users.Migrate("move", moveToOslo)
		}
		return userReads(ctx, db, level, table.Index(users, "city", city), users)
	}
	for name := range declare() {
		read := declare()[name]
		for range 2 {
			n, err := read()
			require.NoError(t, err, name)
			require.Equal(t, want, n, name)
		}
	}
}

func moveToOslo(_ string, u *user) error {
	u.City = "Oslo"
	return nil
}

func putAnn(t *testing.T, db kv.DB, where string) {
	users := newUsers()
	table.Index(users, "city", city)
	require.NoError(t, users.On(db).PutWith(t.Context(), "ann", user{City: where}, table.PutOptions{TTL: time.Hour}))
}

func TestLocalReadsNeedNoMajority(t *testing.T) {
	onThreeNodes(t, func(t *testing.T, ctx context.Context, cluster *kvtest.Cluster) {
		putAnn(t, cluster.Store(0), "Oslo")
		currentRevision(t, cluster.Store(2))
		remote := cluster.ClientWith(client.Options{Endpoints: []string{cluster.Address(2)}})
		cluster.Stop(0)
		cluster.Stop(1)
		cluster.Stop(2)
		cluster.Restart(2)
		requireInOslo(t, ctx, cluster.Store(2), kv.Local, 1, false)
		requireInOslo(t, ctx, remote, kv.Local, 1, false)

		users := newUsers()
		byCity := table.Index(users, "city", city)
		for _, level := range []kv.ReadLevel{kv.Linearizable, kv.Lease, kv.MaxStaleness(time.Second)} {
			brief, cancel := context.WithTimeout(ctx, time.Second)
			for name, read := range userReads(brief, cluster.Store(2), level, byCity, users) {
				_, err := read()
				require.Error(t, err, "%s, %v", name, level)
			}
			cancel()
		}
	})
}

func TestAtLeastRevisionReadsOwnWriteOnAnotherReplica(t *testing.T) {
	onThreeNodes(t, func(t *testing.T, ctx context.Context, cluster *kvtest.Cluster) {
		putAnn(t, cluster.Store(0), "Bern")
		leaveBehind(t, cluster)
		users := newUsers()
		table.Index(users, "city", city)
		var written kv.Revision
		require.NoError(t, kv.Update(ctx, cluster.Store(0), func(tx *kv.Tx) error {
			users.PutWith(tx, "ann", user{City: "Oslo"}, table.PutOptions{RemoveTTL: true})
			tx.OnCommit(func(revision kv.Revision) { written = revision })
			return nil
		}))
		requireInOslo(t, ctx, cluster.Store(2), kv.Local, 0, false)
		time.AfterFunc(time.Second, cluster.Heal)
		requireInOslo(t, ctx, cluster.Store(2), kv.AtLeastRevision(written), 1, false)
	})
}

func TestALevelWeakensOnlyItsRead(t *testing.T) {
	onThreeNodes(t, func(t *testing.T, ctx context.Context, cluster *kvtest.Cluster) {
		putAnn(t, cluster.Store(0), "Bern")
		db := leaveBehind(t, cluster)
		users := newUsers()
		inOslo := table.Index(users, "city", city).Where("Oslo").At(kv.Local)
		require.NoError(t, users.On(cluster.Store(0)).Put(ctx, "bob", user{City: "Oslo"}))

		require.ErrorIs(t, users.On(db).At(kv.Local).Create(ctx, "bob", user{}), table.ErrExists)
		require.Empty(t, keysOf(t, inOslo.Rows(ctx, db)))
		require.NoError(t, kv.Read(ctx, db, func(tx *kv.Tx) error {
			require.Equal(t, []string{"bob"}, keysOf(t, inOslo.RowsIn(tx)))
			return nil
		}))
		deleted, err := inOslo.Delete(ctx, db, table.BulkOptions{})
		require.NoError(t, err)
		require.Equal(t, 1, deleted)
	})
}

func TestAReplicaFromBeforeAMigrationIsNotRead(t *testing.T) {
	onThreeNodes(t, func(t *testing.T, ctx context.Context, cluster *kvtest.Cluster) {
		putAnn(t, cluster.Store(0), "Bern")
		db := leaveBehind(t, cluster)
		users := newUsers()
		byCity := table.Index(users, "city", city)
		_, err := users.On(db).At(kv.Local).Get(ctx, "ann")
		require.NoError(t, err)
		require.NoError(t, table.Prepare(ctx, db, users.Migrate("move", moveToOslo)))
		requireInOslo(t, ctx, db, kv.Local, 0, false)
		requireInOslo(t, ctx, db, kv.Local, 1, true)

		// A check on a current replica says nothing about an older one.
		for _, level := range []kv.ReadLevel{kv.Local, kv.MaxStaleness(time.Second), kv.Local} {
			for name, read := range userReads(ctx, db, level, byCity, users) {
				n, err := read()
				require.NoError(t, err, name)
				require.Equal(t, 1, n, name)
			}
		}
	})
}

func TestAReplicaFromBeforeABuildRefusesTheQueryAtOnce(t *testing.T) {
	onThreeNodes(t, func(t *testing.T, ctx context.Context, cluster *kvtest.Cluster) {
		require.NoError(t, newUsers().On(cluster.Store(0)).Put(ctx, "ann", user{City: "Oslo"}))
		db := leaveBehind(t, cluster)
		users := newUsers()
		inOslo := table.Index(users, "city", city).Where("Oslo")
		require.NoError(t, table.Prepare(ctx, db, users))
		for _, db := range []kv.DB{db, cluster.Store(2)} {
			_, err := inOslo.At(kv.Local).First(ctx, db)
			require.ErrorIs(t, err, table.ErrNotBuilt)
		}
		require.NoError(t, ctx.Err())
		require.Equal(t, []string{"ann"}, keysOf(t, inOslo.Rows(ctx, db)))
	})
}

func TestTheEncodingIsCheckedAtTheRevisionOfTheRead(t *testing.T) {
	onThreeNodes(t, func(t *testing.T, ctx context.Context, cluster *kvtest.Cluster) {
		first := func() *table.Table[string, int] { return table.New[string, int]("counts") }
		second := table.NewWith[string, int]("counts", table.Options{Codec: table.JSON{}})
		require.NoError(t, first().On(cluster.Store(0)).Put(ctx, "a", '7')) // valid JSON, for another number
		db := leaveBehind(t, cluster)
		require.NoError(t, first().Drop(ctx, cluster.Store(0), table.BulkOptions{}))
		require.NoError(t, second.On(cluster.Store(0)).Put(ctx, "a", 1))

		for _, level := range []kv.ReadLevel{kv.Linearizable, kv.MaxStaleness(time.Second)} {
			n, err := second.On(db).At(level).Get(ctx, "a")
			require.NoError(t, err)
			require.Equal(t, 1, n)
		}
		_, err := second.On(db).At(kv.Local).Get(ctx, "a")
		require.ErrorIs(t, err, table.ErrEncodingMismatch)
		_, err = second.Query().At(kv.Local).First(ctx, db)
		require.ErrorIs(t, err, table.ErrEncodingMismatch)

		outdated := first().On(db)
		n, err := outdated.At(kv.Local).Get(ctx, "a")
		require.NoError(t, err)
		require.Equal(t, int('7'), n)
		_, err = outdated.Get(ctx, "a")
		require.ErrorIs(t, err, table.ErrEncodingMismatch)
	})
}

func TestAStaleReadNeverUpdatesAnIndex(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		const pending = 300
		putAnn(t, store, "Oslo")
		require.NoError(t, kv.Update(ctx, store, func(tx *kv.Tx) error {
			withoutIndex := newUsers()
			for i := range pending {
				withoutIndex.Put(tx, "bob"+strconv.Itoa(i), user{City: "Bern"})
			}
			return nil
		}))
		before := currentRevision(t, store)
		requireInOslo(t, ctx, store, kv.Local, 1, false)
		count, err := table.Index(newUsers(), "city", city).Where("Bern").At(kv.Local).Count(ctx, store)
		require.NoError(t, err)
		require.Equal(t, pending, count)
		require.Equal(t, before, currentRevision(t, store))

		migrated := table.Index(newUsers().Migrate("move", moveToOslo), "city", city)
		count, err = migrated.Where("Oslo").At(kv.Local).Count(ctx, store)
		require.NoError(t, err)
		require.Equal(t, 1+pending, count, "it waits for the migration, which runs in the background")

		restored, byCity := parcels[int](nil, 1)
		require.NoError(t, restored.On(store).Put(ctx, 1, parcel[int]{City: "Bern"}))
		invalidateParcels(t, store)
		before = currentRevision(t, store)
		_, err = byCity.Query().At(kv.Local).First(ctx, store)
		require.ErrorIs(t, err, table.ErrNotBuilt)
		require.Equal(t, before, currentRevision(t, store))
		require.NoError(t, table.Prepare(ctx, store, restored))
		require.Equal(t, []int{1}, keysOf(t, byCity.Query().At(kv.Local).Rows(ctx, store)))
	})
}

func TestAStaleReadHidesARowByTheDeadlineAtItsRevision(t *testing.T) {
	onThreeNodes(t, func(t *testing.T, ctx context.Context, cluster *kvtest.Cluster) {
		users := newUsers()
		put := func(ttl time.Duration) {
			require.NoError(t, users.On(cluster.Store(0)).PutWith(ctx, "ann", user{}, table.PutOptions{TTL: ttl}))
		}
		put(2 * time.Second)
		db := leaveBehind(t, cluster)
		put(time.Hour)
		time.Sleep(2 * time.Second)
		_, err := users.On(db).At(kv.Local).Get(ctx, "ann")
		require.ErrorIs(t, err, kv.ErrNotFound)
		require.Empty(t, keysOf(t, users.Query().At(kv.Local).Rows(ctx, db)))
	})
}

func TestAStaleReadStartsAgainIfItsRevisionIsCompacted(t *testing.T) {
	onThreeNodes(t, func(t *testing.T, ctx context.Context, cluster *kvtest.Cluster) {
		putAnn(t, cluster.Store(0), "Bern")
		db := leaveBehind(t, cluster)
		users := newUsers()
		reads := userReads(ctx, db, kv.Local, table.Index(users, "city", city), users)
		n, err := reads["get"]()
		require.NoError(t, err)
		require.Zero(t, n)

		putAnn(t, cluster.Store(0), "Oslo")
		require.NoError(t, cluster.Store(0).Compact(ctx, currentRevision(t, db)))
		for _, name := range []string{"get", "first", "rows", "page", "count"} {
			n, err := reads[name]()
			require.NoError(t, err, name)
			require.Equal(t, 1, n, name)
		}
	})
}

func TestRightsOnRowsSufficeForStaleReadsWithoutAMigration(t *testing.T) {
	onThreeNodes(t, func(t *testing.T, ctx context.Context, cluster *kvtest.Cluster) {
		require.NoError(t, newUsers().On(cluster.Store(0)).Put(ctx, "ann", user{City: "Bern"}))
		leaveBehind(t, cluster)
		require.NoError(t, table.Prepare(ctx, cluster.Store(0), newUsers().Migrate("move", moveToOslo)))
		db := &lagging{DB: clientWithRules(t, cluster, "read kv:users/row/*"), old: cluster.Store(2)}
		for _, name := range []string{"transaction get", "get", "first"} {
			users := newUsers()
			n, err := userReads(ctx, db, kv.Local, table.Index(users, "city", city), users)[name]()
			require.NoError(t, err, name)
			require.Zero(t, n, name)

			users = newUsers().Migrate("move", moveToOslo)
			_, err = userReads(ctx, db, kv.Local, table.Index(users, "city", city), users)[name]()
			require.ErrorContains(t, err, "reading users/migration/* to tell whether rows are migrated", name)
		}
	})
}

func TestAnInvalidLevelFailsTheRead(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		users := newUsers()
		for name, read := range userReads(ctx, db, kv.MaxStaleness(-1), table.Index(users, "city", city), users) {
			_, err := read()
			require.ErrorAs(t, err, new(*model.InvalidError), name)
		}
	})
}
