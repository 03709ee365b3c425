package undo_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/backup"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/table"
	"github.com/ledgerkv/ledgerkv/kv/undo"
)

// Each migration of a price adds a letter to Had, so a row shows how often it has had one.
type (
	oldPrice struct {
		Euros    int
		Had, Pad string
	}
	price struct {
		Euros, Cents int
		Had, Pad     string
	}
)

var errStopped = errors.New("stopped")

// shop has a table with a history, and checks it at any revision.
type shop struct {
	*fixture
	random *rand.Rand
	// rows is the table's size. converts makes its first migration a conversion.
	rows     int
	converts bool
	old      *table.Table[int, oldPrice]
	// scratch gets a copy of each revision.
	scratch *kv.Store
}

// point is a state to return to.
type point struct {
	revision kv.Revision
	file     string
}

func newShop(f *fixture, seed uint64, rows int, converts bool) *shop {
	s := &shop{fixture: f, random: rand.New(rand.NewPCG(seed, 0)), rows: rows, converts: converts}
	s.old = table.New[int, oldPrice]("t")
	s.scratch = kvtest.New(f.t, 1).Store(0)
	pad := strings.Repeat("x", 500) // Many rows then take several transactions.
	for first := 0; first < rows; first += 100 {
		require.NoError(f.t, kv.Update(f.ctx, f.store, func(tx *kv.Tx) error {
			for i := first; i < min(first+100, rows); i++ {
				s.old.Put(tx, i, oldPrice{Euros: i, Pad: pad})
			}
			return nil
		}))
	}
	return s
}

// version returns a program with both migrations. The first fails at the row stop.
func (s *shop) version(stop int) (*table.Table[int, price], *table.Secondary[int, int, price]) {
	prices := table.New[int, price]("t")
	first := func(key int, p *price) error {
		if key == stop {
			return errStopped
		}
		p.Cents = 100 * p.Euros
		p.Had += "a"
		return nil
	}
	if s.converts {
		table.Convert(prices, "a", func(key int, p price) (price, error) {
			err := first(key, &p)
			return p, err
		})
	} else {
		prices.Migrate("a", first)
	}
	prices.Migrate("b", func(_ int, p *price) error {
		p.Had += "b"
		return nil
	})
	return prices, table.Index(prices, "cents", func(p price) int { return p.Cents })
}

func (s *shop) revision() kv.Revision {
	page, err := s.store.Range(s.ctx, kv.RangeOptions{Limit: 1, KeysOnly: true})
	require.NoError(s.t, err)
	return page.Revision
}

func (s *shop) now() point {
	time.Sleep(2 * time.Second) // The work in the background ends.
	var file strings.Builder
	require.NoError(s.t, s.store.Backup(s.ctx, &file))
	return point{s.revision(), file.String()}
}

// write puts and deletes some rows, as the old version and, unless it is nil, as a new one.
func (s *shop) write(prices *table.Table[int, price], withOld bool) {
	for range 4 {
		key := s.random.IntN(s.rows + 2)
		euros := s.random.IntN(1000)
		opts := table.PutOptions{TTL: time.Duration(s.random.IntN(2)) * time.Hour}
		if withOld {
			require.NoError(s.t, s.old.On(s.store).Delete(s.ctx, key))
		} else {
			require.NoError(s.t, prices.On(s.store).Delete(s.ctx, key))
		}
		switch choice := s.random.IntN(3); {
		case choice == 0 && prices != nil:
			require.NoError(s.t, prices.On(s.store).PutWith(s.ctx, key, price{euros, 100 * euros, "ab", ""}, opts))
		case choice < 2 && withOld:
			require.NoError(s.t, s.old.On(s.store).PutWith(s.ctx, key, oldPrice{Euros: euros}, opts))
		}
	}
}

// history returns states before, during and after the migrations.
func (s *shop) history() []point {
	s.write(nil, true)
	points := []point{s.now()}
	if !s.converts {
		failing, _ := s.version(s.rows - 1 - s.random.IntN(s.rows/2))
		_ = table.Prepare(s.ctx, s.store, failing) // It succeeds if that row was deleted.
		s.write(failing, true)
		points = append(points, s.now())
	}
	prices, _ := s.version(-1)
	require.NoError(s.t, table.Prepare(s.ctx, s.store, prices))
	s.write(prices, !s.converts)
	return append(points, s.now())
}

// hooked calls a function before each transaction. It refuses to raise the revision, which would compact the history.
type hooked struct {
	*kv.Store
	before func() error
}

func (h hooked) Txn(ctx context.Context, txn kv.Txn) (kv.TxnResult, error) {
	if err := h.before(); err != nil {
		return kv.TxnResult{}, err
	}
	return h.Store.Txn(ctx, txn)
}

func (hooked) RaiseRevision(context.Context, kv.Revision) (kv.Revision, error) {
	return 0, kv.ErrUnsupported
}

func (s *shop) restore(file string, before func() error) (backup.Restored, error) {
	opts := backup.Options{Overwrite: true, Refused: func(err error) bool { return errors.Is(err, kv.ErrUnsupported) }}
	return backup.Restore(s.ctx, hooked{s.store, before}, strings.NewReader(file), opts)
}

func nothing() error { return nil }

// meddler returns what other programs do during an operation, which may also be to kill it.
func (s *shop) meddler(calls int) func() error {
	choice := s.random.IntN(4)
	at := s.random.IntN(calls)
	return func() error {
		at--
		switch {
		case at != -1, choice > 1:
		case choice == 0:
			return errStopped
		default:
			prices, _ := s.version(-1)
			row, err := prices.On(s.store).Get(s.ctx, s.random.IntN(s.rows))
			require.True(s.t, err != nil || row.Had == "ab", "a get returned %q", row.Had)
			time.Sleep(time.Second)
		}
		return nil
	}
}

// bringBack runs a random undo or restore.
func (s *shop) bringBack(to point) {
	if s.random.IntN(3) == 0 {
		s.t.Logf("restore of revision %d", to.revision)
		if _, err := s.restore(to.file, s.meddler(4)); !errors.Is(err, errStopped) {
			require.NoError(s.t, err)
		}
		return
	}
	selections := []undo.Options{
		{All: true}, {Table: "t"}, {Prefix: []byte("t/row/")}, {Prefix: []byte("t/migration/")},
		{Table: "t", Fields: []string{fmt.Sprint(s.random.IntN(s.rows))}}, {Prefix: []byte("t/ro")},
	}
	opts := selections[s.random.IntN(len(selections))]
	opts.Revision = to.revision
	opts.Overwrite = s.random.IntN(3) > 0
	opts.OnlyMissing = !opts.Overwrite
	opts.ReviveAll = true
	s.t.Logf("undo %q %q %q to %d, overwrite %t", opts.Prefix, opts.Table, opts.Fields, to.revision, opts.Overwrite)
	meddle := s.meddler(s.rows)
	opts.OnChange = func(undo.Change) error { return meddle() }
	if _, err := undo.Prefix(s.ctx, s.store, opts); !errors.Is(err, errStopped) {
		require.NoError(s.t, err)
	}
}

// check requires that a program which starts on a copy of a revision reads each row migrated once.
func (s *shop) check(revision kv.Revision) {
	_, err := s.scratch.DeletePrefix(s.ctx, []byte("t/"))
	require.NoError(s.t, err)
	var ops []kv.Op
	leases := map[string]kv.LeaseID{}
	rows := 0
	for opts := (kv.RangeOptions{From: []byte("t/"), To: []byte("t0"), Revision: revision}); ; {
		page, err := s.store.Range(s.ctx, opts)
		require.NoError(s.t, err)
		for _, item := range page.Items {
			ops = append(ops, model.Put(item.Key, item.Value))
			if key, isMark := strings.CutPrefix(string(item.Key), "t/migration/~/"); isMark {
				leases[key] = item.Lease
			} else if key, isRow := strings.CutPrefix(string(item.Key), "t/row/"); isRow {
				lease, marked := leases[key]
				require.True(s.t, !marked || lease == item.Lease, "the lease of a mark at revision %d", revision)
				delete(leases, key)
				rows++
			}
			opts.From = append(slices.Clone(item.Key), 0)
		}
		if !page.More {
			break
		}
	}
	require.Empty(s.t, leases, "marks without rows at revision %d", revision)
	for batch := range slices.Chunk(ops, 200) {
		_, err = s.scratch.Txn(s.ctx, model.Do(batch...))
		require.NoError(s.t, err)
	}

	prices, byCents := s.version(-1)
	if s.converts || s.random.IntN(2) == 0 {
		require.NoError(s.t, table.Prepare(s.ctx, s.scratch, prices), "revision %d", revision)
	}
	requireRight := func(key int, p price) {
		if p.Had != "ab" || p.Cents != 100*p.Euros {
			s.t.Fatalf("at revision %d, row %d has had %q, and has %d cents for %d euros",
				revision, key, p.Had, p.Cents, p.Euros)
		}
	}
	key := s.random.IntN(s.rows)
	if p, err := prices.On(s.scratch).Get(s.ctx, key); !errors.Is(err, kv.ErrNotFound) {
		require.NoError(s.t, err)
		requireRight(key, p)
	}
	for row, err := range byCents.Query().Rows(s.ctx, s.scratch) {
		require.NoError(s.t, err, "revision %d", revision)
		requireRight(row.Key, row.Value)
		rows--
	}
	require.Zero(s.t, rows, "rows that the index lacks at revision %d", revision)
	time.Sleep(time.Second)
}

// checkDuring checks each revision that do writes.
func (s *shop) checkDuring(do func()) {
	first := s.revision() + 1
	do()
	time.Sleep(time.Second)
	for revision, last := first, s.revision(); revision <= last; revision++ {
		s.check(revision)
	}
}

func TestRowsThatComeBackAreMigratedOnceAtEveryRevision(t *testing.T) {
	first := flag.Lookup("seed").Value.(flag.Getter).Get().(uint64)
	// With this seed, keys of an index come back to a table that has never built it.
	seeds := []uint64{5666334639478779}
	for i := range tier.Pick[uint64](8, 200) {
		seeds = append(seeds, first+i)
	}
	for _, seed := range seeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			run(t, 1, nil, func(_ *testing.T, f *fixture) {
				rows := 8
				if seed%8 == 0 {
					rows = 600 // Passes, undos and the records' way back then take several steps.
				}
				s := newShop(f, seed, rows, seed%3 == 2)
				points := s.history()
				for range 3 {
					if s.random.IntN(6) == 0 {
						require.NoError(f.t, s.old.Drop(f.ctx, f.store, table.BulkOptions{}))
					}
					s.checkDuring(func() { s.bringBack(points[s.random.IntN(len(points))]) })
				}
			})
		})
	}
}

func TestAWholeTableGoesBackToBeforeItsMigrationsAndForwardAgain(t *testing.T) {
	ways := map[string]undo.Options{
		"restore": {}, "all": {All: true}, "table": {Table: "t"}, "rows": {Prefix: []byte("t/row/")},
	}
	for name, opts := range ways {
		t.Run(name, func(t *testing.T) {
			run(t, 1, nil, func(t *testing.T, f *fixture) {
				rows := 4
				if name == "restore" {
					rows = 600
				}
				s := newShop(f, 1, rows, false)
				before := s.now()
				prices, _ := s.version(-1)
				require.NoError(t, table.Prepare(f.ctx, f.store, prices))
				after := s.now()
				for _, to := range []point{before, after, before} {
					s.checkDuring(func() {
						var err error
						opts.Revision = to.revision
						opts.Overwrite = true
						if name == "restore" {
							_, err = s.restore(to.file, nothing)
						} else {
							_, err = undo.Prefix(f.ctx, f.store, opts)
						}
						require.NoError(t, err)
					})
				}
				require.Empty(t, f.content("t/migration/"))
				require.NotContains(t, f.content("t/catalog"), "# marked")
				next := table.New[int, oldPrice]("t").Migrate("other", func(int, *oldPrice) error { return nil })
				require.NoError(t, table.Prepare(f.ctx, f.store, next))
			})
		})
	}
}
