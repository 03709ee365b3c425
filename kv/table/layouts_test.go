package table_test

import (
	"bytes"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/backup"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

var (
	layoutSeed  = flag.Uint64("layouts.seed", tier.Seed(), "the first seed of TestLayoutsAgreeWithAModel")
	layoutSeeds = flag.Uint64("layouts.seeds", tier.Pick[uint64](4, 200), "the number of its seeds")
)

// names are row keys and index values. Most are padded like integers.
var names = []string{"", "0", "00", "000 0", "0007", "0010", "00z", "a+", strings.Repeat("0", 30) + "1"}

// directory is one version of a program. The older one has no byTag.
type directory struct {
	users          *table.Table[string, user]
	byEmail, byTag *table.Secondary[string, string, user]
}

func newDirectory(withTags bool) directory {
	d := directory{users: table.New[string, user]("users")}
	d.byEmail = table.UniqueIndex(d.users, "email", email)
	if withTags {
		d.byTag = table.MultiIndex(d.users, "tag", tags)
	}
	return d
}

// layoutRun compares a table with rows.
type layoutRun struct {
	*testing.T
	random       *rand.Rand
	cluster      *kvtest.Cluster
	older, newer directory
	client       kv.DB
	rows         map[string]user
	deadlines    map[string]time.Time
}

func TestLayoutsAgreeWithAModel(t *testing.T) {
	for seed := *layoutSeed; seed < *layoutSeed+*layoutSeeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				legacy := seed%2 == 0
				engine := []kv.EngineKind{kv.BTree, kv.Pebble}[seed/2%2]
				r := layoutRun{
					T: t, random: rand.New(rand.NewPCG(seed, 0)),
					cluster: kvtest.NewWith(t, 1, kvtest.Options{Engine: engine}),
					older:   newDirectory(false), newer: newDirectory(true),
					rows: map[string]user{}, deadlines: map[string]time.Time{},
				}
				r.client = r.cluster.Client()
				if legacy {
					createLegacy(t, r.client, "users")
				}
				require.NoError(t, table.Prepare(t.Context(), r.db(), r.newer.users))
				requireLayout(t, r.db(), legacy)
				for range 100 {
					r.step()
					r.check(r.older.byEmail, func(u user) []string { return []string{u.Email} })
					r.check(r.newer.byTag, tags)
				}
				require.NoError(t, r.older.users.Drop(t.Context(), r.db(), table.BulkOptions{}))
				require.Empty(t, dump(t, r.db(), "users/"))
			})
		})
	}
}

// createLegacy stores an empty table of format 1, in which a later write records its declarations.
func createLegacy(t *testing.T, db kv.DB, name string) {
	t.Helper()
	putRaw(t, db, name+"/catalog", `{"format":1}`)
}

func requireLayout(t *testing.T, db kv.DB, legacy bool) {
	t.Helper()
	catalog := dump(t, db, "users/catalog")["users/catalog"]
	require.Equal(t, legacy, strings.HasPrefix(catalog, `{"format":1,`), catalog)
	require.Equal(t, legacy, !strings.Contains(catalog, `"compact":true`), catalog)
}

func (r *layoutRun) db() kv.DB {
	if r.random.IntN(8) == 0 {
		return r.client
	}
	return r.cluster.Store(0)
}

func (r *layoutRun) name() string { return names[r.random.IntN(len(names))] }

func (r *layoutRun) program() *table.Table[string, user] {
	return []directory{r.older, r.newer}[r.random.IntN(2)].users
}

func (r *layoutRun) step() {
	ctx := r.Context()
	switch key := r.name(); r.random.IntN(20) {
	case 0, 1, 2:
		require.NoError(r, r.program().On(r.db()).Delete(ctx, key))
		delete(r.rows, key)
	case 3: // Downtime hides rows, and leaves their entries until their leases end.
		r.cluster.Stop(0)
		time.Sleep(time.Minute)
		r.cluster.Restart(0)
		r.cluster.Leader()
	case 4:
		time.Sleep(21 * time.Second)
	case 5:
		require.NoError(r, r.older.users.DropIndex(ctx, r.db(), []string{"email", "tag"}[r.random.IntN(2)]))
		r.put(key, r.name(), r.db())
		require.NoError(r, table.Prepare(ctx, r.db(), r.newer.users))
	case 6:
		require.NoError(r, r.newer.byEmail.Rebuild(ctx, r.db()))
	case 7:
		_, err := r.newer.byTag.Where(key).Delete(ctx, r.db(), table.BulkOptions{BatchRows: 2})
		require.NoError(r, err)
		maps.DeleteFunc(r.rows, func(_ string, u user) bool { return slices.Contains(u.Tags, key) })
	case 8, 9, 10: // Another writer takes the value just before the commit.
		value := r.name()
		r.put(key, value, &interposed{r.db(), "users/", func() error {
			r.put(r.name(), value, r.db())
			return nil
		}})
	default:
		r.put(key, r.name(), r.db())
	}
	for key, deadline := range r.deadlines {
		if !time.Now().Before(deadline) {
			delete(r.rows, key)
		}
	}
}

func (r *layoutRun) put(key, value string, db kv.DB) {
	row := user{Email: value, Tags: []string{r.name(), r.name()}[:r.random.IntN(3)]}
	opts := table.PutOptions{TTL: time.Duration(r.random.IntN(2)) * 20 * time.Second}
	opts.RemoveTTL = opts.TTL == 0
	err := r.program().On(db).PutWith(r.Context(), key, row, opts)
	for other, u := range r.rows {
		if other != key && u.Email == value {
			requireDuplicate(r.T, err, key, other)
			return
		}
	}
	require.NoError(r, err)
	r.rows[key] = row
	delete(r.deadlines, key)
	if opts.TTL > 0 {
		r.deadlines[key] = time.Now().Add(opts.TTL)
	}
}

// check verifies an index, and pages through a range of it.
func (r *layoutRun) check(index *table.Secondary[string, string, user], valuesOf func(user) []string) {
	ctx := r.Context()
	require.NoError(r, index.Verify(ctx, r.db()))
	bound := r.name()
	query := index.Query().From(bound)
	selects := func(value string) bool { return value >= bound }
	switch r.random.IntN(3) {
	case 0:
		query = index.Query().To(bound)
		selects = func(value string) bool { return value < bound }
	case 1:
		query = index.Query().StartsWith(bound)
		selects = func(value string) bool { return strings.HasPrefix(value, bound) }
	}
	var want []string
	for _, value := range slices.Sorted(slices.Values(names)) {
		for _, key := range slices.Sorted(maps.Keys(r.rows)) {
			if selects(value) && slices.Contains(valuesOf(r.rows[key]), value) {
				want = append(want, key)
			}
		}
	}
	if r.random.IntN(2) == 0 {
		query = query.Reverse()
		slices.Reverse(want)
	}
	for {
		count, err := query.Count(ctx, r.db())
		require.NoError(r, err)
		require.Len(r, want, count)
		page, next, err := query.Page(ctx, r.db(), 2)
		require.NoError(r, err)
		require.Len(r, page, min(2, count))
		for _, row := range page {
			require.Equal(r, want[0], row.Key)
			want = want[1:]
		}
		if next == "" {
			require.Empty(r, want)
			return
		}
		query = query.After(next)
	}
}

// This layout is stored, and docs/internals/format/keys.md describes it.
func TestAnExpiredRowLeavesTheEntryOfItsSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		cluster := kvtest.New(t, 1)
		users := newDirectory(true).users
		row := user{Email: "a@x", Tags: []string{"000012"}}
		require.NoError(t, users.On(cluster.Store(0)).PutWith(ctx, "ann", row, table.PutOptions{TTL: time.Minute}))
		cluster.Stop(0)
		time.Sleep(time.Minute)
		cluster.Restart(0)
		store := cluster.Store(cluster.Leader())
		require.NoError(t, users.On(store).Put(ctx, "0007", user{Email: "a@x"}))
		require.Equal(t, map[string]string{
			"users/index/@/ann":                   "email/1\na@x \ntag/1\n00x12 ",
			"users/index/@/00y7":                  "email/1\na@x +\ntag/1",
			"users/index/email/1/value/a@x ":      "ann",
			"users/index/email/1/value/a@x 00y7+": "00y7",
			"users/index/tag/1/value/00x12 ann":   "",
		}, dump(t, store, "users/index/"))

		require.NoError(t, users.On(store).Delete(ctx, "ann"))
		requireDuplicate(t, users.On(store).Put(ctx, "bob", row), "bob", "0007")
	})
}

func TestARestoredTableIsCompactOnlyIfBothSidesAre(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		current := kvtest.New(t, 1).Store(0)
		d := newDirectory(true)
		create := func(store *kv.Store, legacy bool, key string) {
			require.NoError(t, d.users.Drop(ctx, store, table.BulkOptions{}))
			if key != "" {
				if legacy {
					createLegacy(t, store, "users")
				}
				require.NoError(t, newDirectory(true).users.On(store).Put(ctx, key, user{Email: key}))
				requireLayout(t, store, legacy)
			}
		}
		for _, c := range []struct {
			row                                     string
			legacyBackup, legacyTable, legacyResult bool
		}{
			{},
			{row: "bob"},
			{row: "bob", legacyTable: true, legacyResult: true},
			{row: "bob", legacyBackup: true, legacyResult: true},
		} {
			create(current, c.legacyBackup, "ann")
			var file bytes.Buffer
			require.NoError(t, current.Backup(ctx, &file))
			create(current, c.legacyTable, c.row)
			time.Sleep(time.Second) // A restore raises the revision to the time of day.
			_, err := backup.Restore(ctx, current, &file, backup.Options{Overwrite: true})
			require.NoError(t, err)

			require.Equal(t, strings.Fields("ann "+c.row), keysOf(t, d.byEmail.Query().Rows(ctx, current)))
			require.NoError(t, d.byEmail.Verify(ctx, current))
			require.NoError(t, d.byTag.Verify(ctx, current))
			requireLayout(t, current, c.legacyResult)
		}
	})
}
