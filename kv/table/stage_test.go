package table_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// upgrade has a running version with one index, and a next version with two more.
type upgrade struct {
	running, next          *table.Table[string, user]
	byCity, byEmail, byAll *table.Secondary[string, string, user]
	// indexKeys are the keys of the running version's index.
	indexKeys map[string]string
}

const upgradeRows = 20

func newUpgrade(t *testing.T, db kv.DB) upgrade {
	fill(t, db, upgradeRows)
	u := upgrade{running: newUsers(), next: newUsers()}
	u.byCity = table.Index(u.running, "city", city)
	require.NoError(t, table.Prepare(t.Context(), db, u.running))
	u.indexKeys = dump(t, db, "users/index/")
	table.Index(u.next, "city", city)
	u.byEmail = table.UniqueIndex(u.next, "email", email)
	u.byAll = table.Index(u.next, "all", func(user) string { return "" })
	return u
}

func (u upgrade) requireUnchanged(t *testing.T, db kv.DB) {
	t.Helper()
	require.Equal(t, u.indexKeys, dump(t, db, "users/index/"))
	require.NoError(t, u.byCity.Verify(t.Context(), db))
	require.Contains(t, dump(t, db, "users/catalog")["users/catalog"], `"email":{"state":"unbuilt"`)
}

// refuseWrite returns a store that refuses the first write under a prefix.
func refuseWrite(db kv.DB, prefix string, refusal error) kv.DB {
	return &interposed{db, prefix, func() error { return refusal }}
}

func TestIndexesThatExceedAQuotaAreAllRemoved(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		u := newUpgrade(t, store)
		oneMoreIndex := len(dump(t, store, "users/")) + len(u.indexKeys)
		quota := access.Quota{Prefix: []byte("users/"), MaxKeys: uint64(oneMoreIndex)}
		version, err := store.ChangeAccess(ctx, 0, access.SetQuota(quota))
		require.NoError(t, err)
		for range 2 {
			require.ErrorIs(t, table.Prepare(ctx, store, u.next), kv.ErrQuota)
			u.requireUnchanged(t, store)
			require.NoError(t, table.PrepareWith(ctx, store, table.PrepareOptions{DropUndeclared: true}, u.running))
		}
		require.NoError(t, u.running.On(store).Create(ctx, "twin", user{Email: "3@x"}))

		quota.MaxKeys *= 2
		_, err = store.ChangeAccess(ctx, version, access.SetQuota(quota))
		require.NoError(t, err)
		require.ErrorIs(t, table.Prepare(ctx, store, u.next), table.ErrDuplicate, "it is still the first build")
		require.NoError(t, u.running.On(store).Delete(ctx, "twin"))
		require.NoError(t, table.Prepare(ctx, store, u.next))
		require.NoError(t, u.byEmail.Verify(ctx, store))
		require.NoError(t, u.byAll.Verify(ctx, store))
	})
}

func TestAFullStoreRemovesTheNewIndexesOfAllTables(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		u := newUpgrade(t, db)
		require.NoError(t, table.New[int, user]("people").On(db).Put(ctx, 1, person(1)))
		full := refuseWrite(db, "people/index/city/", kv.ErrQuota)
		require.ErrorIs(t, table.Prepare(ctx, full, u.next, newPeople().Table), kv.ErrQuota)
		u.requireUnchanged(t, db)
		require.Empty(t, dump(t, db, "people/index/"))
	})
}

func TestABuildWithoutSpaceRemovesItsIndex(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		u := newUpgrade(t, store)
		full := refuseWrite(store, "users/index/@/u10", kv.ErrQuota)
		require.ErrorIs(t, u.byEmail.BuildWith(ctx, full, table.BuildOptions{BatchRows: 4}), kv.ErrQuota)
		u.requireUnchanged(t, store)
	})
}

// purgeCrash fails when a range of keys is about to be deleted.
type purgeCrash struct{ kv.DB }

func (db *purgeCrash) Txn(ctx context.Context, txn kv.Txn) (kv.TxnResult, error) {
	for _, op := range txn.Success {
		if !txn.ReadOnly() && len(op.Range.From) > 0 {
			return kv.TxnResult{}, context.Canceled
		}
	}
	return db.DB.Txn(ctx, txn)
}

func TestAnyVersionFinishesAnInterruptedRemoval(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		u := newUpgrade(t, store)
		err := table.Prepare(ctx, &purgeCrash{refuseWrite(store, "users/index/all/", kv.ErrQuota)}, u.next)
		require.ErrorIs(t, err, kv.ErrQuota)
		require.ErrorContains(t, err, "removing its unfinished indexes")
		require.NotEmpty(t, dump(t, store, "users/index/email/"))
		require.NoError(t, table.Prepare(ctx, store, u.running))
		u.requireUnchanged(t, store)
	})
}

func TestARefusedReplicaSparesTheIndexesThatAnotherHasFinished(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		u := newUpgrade(t, store)
		overtaken := &interposed{store, "users/index/all/", func() error {
			require.NoError(t, table.Prepare(ctx, store, u.next))
			return kv.ErrQuota
		}}
		require.ErrorIs(t, table.Prepare(ctx, overtaken, u.next), kv.ErrQuota)
		require.NoError(t, u.byEmail.Verify(ctx, store))
		require.NoError(t, u.byAll.Verify(ctx, store))
	})
}

func TestAPausedBuilderCompletesNoLaterBuild(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		u := newUpgrade(t, store)
		unique := table.UniqueIndex(newUsers(), "all", func(user) string { return "" })
		paused := &interposed{store, "users/index/all/", func() error {
			full := refuseWrite(store, "users/index/all/", kv.ErrQuota)
			require.ErrorIs(t, table.Prepare(ctx, full, u.next), kv.ErrQuota)
			require.ErrorIs(t, unique.Build(ctx, store), table.ErrDuplicate)
			return nil
		}}
		require.ErrorIs(t, table.Prepare(ctx, paused, u.next), table.ErrNotBuilt)
		require.ErrorIs(t, unique.Verify(ctx, store), table.ErrNotBuilt)
		require.Contains(t, dump(t, store, "users/catalog")["users/catalog"], `"all":{"state":"building"`,
			"it is not removed either")
	})
}

func TestARetiredIndexMakesRoomForTheNextTable(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		newUpgrade(t, store)
		require.NoError(t, table.New[int, user]("people").On(store).Put(ctx, 1, person(1)))
		users := newUsers().RetireIndex("city", 1)
		successor := table.Index(users, "city", lowerCity).Version(2)
		full := refuseWrite(store, "people/index/", kv.ErrQuota)
		require.ErrorIs(t, table.Prepare(ctx, full, users, newPeople().Table), kv.ErrQuota)
		require.Empty(t, dump(t, store, "users/index/city/"))
		require.NoError(t, successor.Verify(ctx, store))
	})
}

func TestADuplicateStopsNoRollbackThatOnceLackedSpace(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		u := newUpgrade(t, store)
		require.NoError(t, table.Prepare(ctx, store, u.next))
		require.NoError(t, u.running.DropIndex(ctx, store, "email"))
		require.NoError(t, u.running.On(store).Create(ctx, "twin", user{Email: "3@x"}))
		require.ErrorIs(t, table.Prepare(ctx, refuseWrite(store, "users/index/", kv.ErrQuota), u.next), kv.ErrQuota)
		require.NoError(t, table.Prepare(ctx, store, u.next))
	})
}

func TestAMigrationCanQueryTheNewIndexOfAnEarlierTable(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		u := newUpgrade(t, store)
		require.NoError(t, table.New[int, user]("people").On(store).Put(ctx, 1, person(1)))
		people := table.New[int, user]("people").Migrate("city", func(_ int, p *user) error {
			row, err := u.byEmail.Where(p.Email).First(ctx, store)
			p.City = row.Value.City
			return err
		})
		require.NoError(t, table.Prepare(ctx, store, u.next, people))
	})
}
