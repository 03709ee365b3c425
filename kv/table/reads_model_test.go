package table_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// oldPallet is a pallet before the migration that adds Fee.
type oldPallet struct {
	Code, Depot int
	Stops       []int
}

type pallet struct {
	Code, Depot int
	Stops       []int
	Fee         int
}

const palletKeys, palletValues = 12, 4

func feeOf(key int) int { return 1 + key%(palletValues-1) }

// palletIndexes has the functions of the indexes.
var palletIndexes = map[string]func(pallet) []int{
	"code":  func(p pallet) []int { return []int{p.Code} },
	"depot": func(p pallet) []int { return []int{p.Depot} },
	"stops": func(p pallet) []int { return p.Stops },
	"fee":   func(p pallet) []int { return []int{p.Fee} },
}

type (
	palletQuery = table.Query[int, int, pallet]
	palletRow   = table.Row[int, pallet]
)

type pallets struct {
	*table.Table[int, pallet]
	indexes map[string]*table.Secondary[int, int, pallet]
}

func newPallets(migrates bool) pallets {
	rows := table.New[int, pallet]("pallets")
	p := pallets{rows, map[string]*table.Secondary[int, int, pallet]{
		"code":  table.UniqueIndex(rows, "code", func(p pallet) int { return p.Code }),
		"depot": table.Index(rows, "depot", func(p pallet) int { return p.Depot }),
		"stops": table.MultiIndex(rows, "stops", palletIndexes["stops"]),
	}}
	if migrates {
		rows.Migrate("fee", func(key int, p *pallet) error {
			p.Fee = feeOf(key)
			return nil
		})
		p.indexes["fee"] = table.Index(rows, "fee", func(p pallet) int { return p.Fee })
	}
	return p
}

// readWay runs a query through one interface.
type readWay struct {
	name string
	weak bool
	read func(palletQuery) ([]palletRow, error)
}

func collectPallets(rows iter.Seq2[palletRow, error]) (all []palletRow, _ error) {
	for row, err := range rows {
		if err != nil {
			return nil, err
		}
		all = append(all, row)
	}
	return all, nil
}

// readWays returns the local ways, and one by requests.
func readWays(ctx context.Context, c *kvtest.Cluster) (ways []readWay) {
	type wrapper struct{ *kv.Store }
	for i, db := range []kv.DB{c.Store(0), c.Host(0).DB("kv"), wrapper{c.Store(0)}} {
		for _, level := range []kv.ReadLevel{kv.Linearizable, kv.Lease, kv.Local} {
			name := fmt.Sprint([]string{"store", "handle", "wrapper"}[i], " at ", level)
			loop := func(q palletQuery) ([]palletRow, error) { return collectPallets(q.At(level).Rows(ctx, db)) }
			inRead := func(q palletQuery) (rows []palletRow, err error) {
				err = kv.ReadAt(ctx, db, level, func(tx *kv.Tx) (err error) {
					rows, err = collectPallets(q.RowsIn(tx))
					return err
				})
				return rows, err
			}
			weak := level == kv.Local
			ways = append(ways, readWay{name, weak, loop}, readWay{name + " in Read", weak, inRead})
		}
	}
	return ways
}

// readsRun changes a table at random, and knows its rows.
type readsRun struct {
	t       *testing.T
	ctx     context.Context
	random  *rand.Rand
	cluster *kvtest.Cluster
	program pallets
	rows    map[int]pallet
	// dropped has the indexes that are known to be dropped. While unprepared is set, any may be not built.
	dropped    map[string]bool
	unprepared bool
	restore    func()
}

// TestQueriesAgreeWithTheModel repeats each query in every way, so that most runs rely on a plan from before a change.
func TestQueriesAgreeWithTheModel(t *testing.T) {
	for seed := *modelSeed; seed < *modelSeed+tier.Pick[uint64](3, 100); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			onEachEngine(t, func(t *testing.T, c *kvtest.Cluster) {
				r := &readsRun{t: t, ctx: t.Context(), random: rand.New(rand.NewPCG(seed, 0)), cluster: c}
				r.program = newPallets(false)
				r.rows = map[int]pallet{}
				r.prepare()
				r.runEachChange()
				r.migrate()
				r.runEachChange()
			})
		})
	}
}

func (r *readsRun) runEachChange() {
	changes := []func(){
		r.put, r.putAsOldProgram, r.delete, r.expire, r.dropIndex, r.rebuild, r.compact, r.restoreBackup, r.restart,
	}
	for range palletKeys {
		r.put()
	}
	r.restore = backUp(r.t, r.cluster.Store(0))
	for _, i := range r.random.Perm(len(changes)) {
		r.put()
		r.check()
		r.t.Log("change", i)
		changes[i]()
		r.check()
		r.prepare()
	}
}

func (r *readsRun) prepare() {
	require.NoError(r.t, table.Prepare(r.ctx, r.cluster.Store(0), r.program.Table))
	r.dropped = map[string]bool{}
	r.unprepared = false
}

func (r *readsRun) migrate() {
	r.check()
	r.program = newPallets(true)
	for key, row := range r.rows {
		row.Fee = feeOf(key)
		r.rows[key] = row
	}
	r.unprepared = true
	r.check()
	r.prepare()
}

// draw puts a random row into the model. Its code is unique.
func (r *readsRun) draw(key int) pallet {
	row := pallet{Code: key + palletKeys*r.random.IntN(2), Depot: r.random.IntN(palletValues)}
	row.Stops = r.random.Perm(palletValues)[:1+r.random.IntN(2)]
	if r.program.indexes["fee"] != nil {
		row.Fee = feeOf(key)
	}
	r.rows[key] = row
	return row
}

func (r *readsRun) put() {
	key := r.random.IntN(palletKeys)
	require.NoError(r.t, r.program.On(r.cluster.Store(0)).Put(r.ctx, key, r.draw(key)))
}

// putAsOldProgram creates rows that lack their entries and the migration.
func (r *readsRun) putAsOldProgram() {
	old := table.New[int, oldPallet]("pallets").BeforeMigration("fee").On(r.cluster.Store(0))
	for range 2 {
		key := r.random.IntN(palletKeys)
		row := r.draw(key)
		require.NoError(r.t, old.Delete(r.ctx, key))
		require.NoError(r.t, old.Put(r.ctx, key, oldPallet{row.Code, row.Depot, row.Stops}))
	}
}

func (r *readsRun) delete() {
	key := r.random.IntN(palletKeys)
	require.NoError(r.t, r.program.On(r.cluster.Store(0)).Delete(r.ctx, key))
	delete(r.rows, key)
}

func (r *readsRun) expire() {
	key := r.random.IntN(palletKeys)
	opts := table.PutOptions{TTL: time.Minute}
	require.NoError(r.t, r.program.On(r.cluster.Store(0)).PutWith(r.ctx, key, r.draw(key), opts))
	r.check()
	time.Sleep(opts.TTL)
	delete(r.rows, key)
	r.check()
	time.Sleep(opts.TTL) // The store deletes the row, so that a put needs no options.
}

func (r *readsRun) someIndex() string {
	names := slices.Sorted(maps.Keys(r.program.indexes))
	return names[r.random.IntN(len(names))]
}

func (r *readsRun) dropIndex() {
	name := r.someIndex()
	require.NoError(r.t, r.program.DropIndex(r.ctx, r.cluster.Store(0), name))
	r.dropped[name] = true
}

func (r *readsRun) rebuild() {
	require.NoError(r.t, r.program.indexes[r.someIndex()].Rebuild(r.ctx, r.cluster.Store(0)))
}

func (r *readsRun) compact() {
	store := r.cluster.Store(0)
	require.NoError(r.t, store.Compact(r.ctx, currentRevision(r.t, store)))
}

// restoreBackup overwrites the rows that the backup has. Requests tell the model which those are.
func (r *readsRun) restoreBackup() {
	r.restore()
	r.unprepared = true
	type wrapper struct{ *kv.Store }
	rows, err := collectPallets(r.program.Query().Rows(r.ctx, wrapper{r.cluster.Store(0)}))
	require.NoError(r.t, err)
	clear(r.rows)
	for _, row := range rows {
		r.rows[row.Key] = row.Value
	}
}

func (r *readsRun) restart() {
	r.cluster.Restart(0)
	r.cluster.Leader()
	r.restore = backUp(r.t, r.cluster.Store(0))
}

// want returns the rows with a value of an index in [from, to). Without a function, the values are the keys.
func (r *readsRun) want(values func(pallet) []int, from, to int) (rows []palletRow) {
	var entries [][2]int
	for key, row := range r.rows {
		all := []int{key}
		if values != nil {
			all = values(row)
		}
		for _, value := range all {
			if from <= value && value < to {
				entries = append(entries, [2]int{value, key})
			}
		}
	}
	slices.SortFunc(entries, func(a, b [2]int) int { return cmp.Or(a[0]-b[0], a[1]-b[1]) })
	for _, entry := range entries {
		rows = append(rows, palletRow{Key: entry[1], Value: r.rows[entry[1]]})
	}
	return rows
}

func (r *readsRun) check() {
	ways := readWays(r.ctx, r.cluster)
	r.random.Shuffle(len(ways), func(i, j int) { ways[i], ways[j] = ways[j], ways[i] })
	for _, way := range ways {
		from := r.random.IntN(palletValues)
		r.checkQuery(way, "", r.program.Query().From(from), r.want(nil, from, palletKeys))
		for _, name := range slices.Sorted(maps.Keys(r.program.indexes)) {
			x, values := r.program.indexes[name], palletIndexes[name]
			r.checkQuery(way, name, x.Where(from), r.want(values, from, from+1))
			r.checkQuery(way, name, x.Query().From(from), r.want(values, from, 2*palletKeys))
		}
	}
}

func (r *readsRun) checkQuery(way readWay, index string, q palletQuery, want []palletRow) {
	if r.random.IntN(2) == 0 {
		q = q.Reverse()
		slices.Reverse(want)
	}
	got, err := way.read(q)
	switch {
	case r.dropped[index]:
		require.ErrorIs(r.t, err, table.ErrNotBuilt, "%s, index %s", way.name, index)
		return
	case r.unprepared && way.weak && index != "" && errors.Is(err, table.ErrNotBuilt):
		return
	}
	require.NoError(r.t, err, "%s, index %s", way.name, index)
	for i := range got {
		got[i].Revision = 0
	}
	require.Equal(r.t, want, got, "%s, index %s", way.name, index)
}

func TestAQuerySeesOneRevisionDuringCommits(t *testing.T) {
	onEachEngine(t, func(t *testing.T, c *kvtest.Cluster) {
		ctx := t.Context()
		p := newPallets(false)
		// Each commit passes all codes on to the next row, and has the same depot in all rows.
		rotate := func(round int) error {
			return kv.Update(ctx, c.Store(0), func(tx *kv.Tx) error {
				for key := range palletValues {
					p.Delete(tx, key)
				}
				for key := range palletValues {
					p.Put(tx, key, pallet{Code: (key + round) % palletValues, Depot: round, Stops: []int{0}})
				}
				return nil
			})
		}
		require.NoError(t, rotate(0))
		var writer sync.WaitGroup
		defer writer.Wait()
		for round := range 20 {
			writer.Go(func() {
				for i := range 5 {
					assert.NoError(t, rotate(5*round+i))
				}
			})
			for _, way := range readWays(ctx, c) {
				rows, err := way.read(p.indexes["code"].Where(0))
				require.NoError(t, err, way.name)
				require.Len(t, rows, 1, way.name)
				rows, err = way.read(p.indexes["stops"].Where(0))
				require.NoError(t, err, way.name)
				require.Len(t, rows, palletValues, way.name)
				for _, row := range rows {
					require.Equal(t, rows[0].Value.Depot, row.Value.Depot, way.name)
				}
			}
			writer.Wait()
		}
	})
}

func TestAQueryNoticesThatItsIndexWasDropped(t *testing.T) {
	onEachEngine(t, func(t *testing.T, c *kvtest.Cluster) {
		ctx := t.Context()
		p := newPallets(false)
		require.NoError(t, p.On(c.Store(0)).Put(ctx, 1, pallet{Code: 7}))
		require.NoError(t, table.Prepare(ctx, c.Store(0), p.Table))
		lookup := p.indexes["code"].Where(7)
		for _, way := range readWays(ctx, c) {
			rows, err := way.read(lookup)
			require.NoError(t, err, way.name)
			require.Len(t, rows, 1, way.name)
		}
		require.NoError(t, newPallets(false).DropIndex(ctx, c.Store(0), "code")) // as another program
		for _, way := range readWays(ctx, c) {
			_, err := way.read(lookup)
			require.ErrorIs(t, err, table.ErrNotBuilt, way.name)
		}
	})
}

func TestAHandleDoesNotRepeatTheComparisonOfItsReplica(t *testing.T) {
	onEachEngine(t, func(t *testing.T, c *kvtest.Cluster) {
		ctx := t.Context()
		var calls atomic.Int32
		rows := table.New[int, int]("numbers")
		byValue := table.UniqueIndex(rows, "value", func(n int) int {
			calls.Add(1)
			return n
		})
		for n := range 20 {
			require.NoError(t, rows.On(c.Store(0)).Put(ctx, n, n))
		}
		_, err := byValue.Where(3).First(ctx, c.Store(0))
		require.NoError(t, err)
		calls.Store(0)
		row, err := byValue.Where(3).First(ctx, c.Host(0).DB("kv"))
		require.NoError(t, err)
		require.Equal(t, 3, row.Key)
		require.EqualValues(t, 1, calls.Load(), "only the row that it returns is checked")
	})
}

func TestAUsualQueryIsOneCallOfTheStore(t *testing.T) {
	type callsKey struct{}
	count := func(ctx context.Context, _ string, _ time.Time) func(kv.Trace) {
		if calls, ok := ctx.Value(callsKey{}).(*atomic.Int32); ok {
			calls.Add(1)
		}
		return nil
	}
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, o *kv.HostOptions) { o.Observe.Tracer = count }})
		p := newPallets(true)
		require.NoError(t, table.Prepare(t.Context(), c.Store(0), p.Table))
		for key := range palletKeys {
			row := pallet{Code: key, Stops: []int{0, 1}}
			require.NoError(t, p.On(c.Store(0)).PutWith(t.Context(), key, row, table.PutOptions{TTL: time.Hour}))
		}
		var calls atomic.Int32
		for _, way := range readWays(context.WithValue(t.Context(), callsKey{}, &calls), c) {
			if strings.HasPrefix(way.name, "wrapper") {
				continue
			}
			for i, q := range []palletQuery{p.indexes["code"].Where(0), p.indexes["stops"].Where(0), p.Query()} {
				for range 3 { // A new handle finds its replica, and then makes the plan.
					calls.Store(0)
					rows, err := way.read(q)
					require.NoError(t, err)
					require.NotEmpty(t, rows)
				}
				require.EqualValues(t, 1, calls.Load(), "%s, query %d", way.name, i)
			}
		}
	})
}
