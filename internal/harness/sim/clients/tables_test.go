package clients

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// person is a row of the table "people".
type person struct {
	// ID differs for every write.
	ID          uint64
	City, Email string
	Tags        []string
}

// personIndexes are the functions of the table's indexes. "email" is unique.
var personIndexes = map[string]func(person) []string{
	"city":  func(p person) []string { return []string{p.City} },
	"email": func(p person) []string { return []string{p.Email} },
	"tag":   func(p person) []string { return p.Tags },
}

// people is the table as one program declares it.
type people struct {
	*table.Table[string, person]
	indexes map[string]*table.Secondary[string, string, person]
}

func (r *run) declarePeople(indexes ...string) people {
	p := people{table.New[string, person]("people"), map[string]*table.Secondary[string, string, person]{}}
	// All versions have one executable and one row type, so a program has to say that it is older than what it lacks.
	for i := range int64(maxMigrations) {
		p.BeforeMigration(migrationName(i + 1))
	}
	for _, name := range indexes {
		declare := table.MultiIndex[string, string, person]
		if name == "email" {
			declare = table.UniqueMultiIndex[string, string, person]
		}
		p.indexes[name] = declare(p.Table, name, personIndexes[name])
	}
	return p
}

func TestTablesUnderFaults(t *testing.T) {
	runSeeds(t, func(r *run) { r.startTables(12) }, tableSituations)
}

// tableSituations must occur in a long test.
var tableSituations = []string{
	"index built", "row written during a build", "row with a TTL removed", "duplicate refused",
	"duplicate found by a build", "row marked as pending", "index queried",
}

// tables is the workload on the table "people".
type tables struct {
	*run
	// keys is the number of different keys that it writes.
	keys int
	// overwritten is set before a backup is first restored over the table, which invalidates its indexes.
	overwritten atomic.Bool
	// reads is guarded by run.mu.
	reads []tableRead
}

// startTables starts clients that write and query a table while its indexes are dropped and built.
func (r *run) startTables(keys int) *tables {
	w := &tables{run: r, keys: keys}
	if r.seed%3 == 0 { // The table has the layout of earlier releases.
		if _, err := r.cluster.Client().Put(r.ctx, []byte("people/catalog"), []byte(`{"format":1}`)); err != nil {
			r.t.Fatalf("seed %d: creating the table: %v", r.seed, err)
		}
	}
	for i := range 3 {
		program := r.declarePeople("city", "email", "tag")
		r.start(fmt.Sprint("table writer ", i), func(a *actor) { w.write(a, program) })
	}
	outdated, current := r.declarePeople("city"), r.declarePeople("city", "email", "tag")
	r.start("outdated table writer", func(a *actor) { w.write(a, outdated) })
	for i := range 2 {
		r.start(fmt.Sprint("index builder ", i), func(a *actor) { a.buildIndex(current) })
	}
	r.start("index reader", func(a *actor) { w.queryIndex(a, current) })
	r.atEnd(w.check)
	return w
}

func (w *tables) drawKey(a *actor) string   { return fmt.Sprint("p", a.random.IntN(w.keys)) }
func (w *tables) drawEmail(a *actor) string { return fmt.Sprint("e", a.random.IntN(w.keys*5/2)) }

func (w *tables) write(a *actor, p people) {
	ctx, cancel := a.callContext()
	defer cancel()
	err := client.Update(ctx, a.client, func(tx *client.Tx) error {
		for range 1 + a.random.IntN(2) {
			key := w.drawKey(a)
			row := person{ID: a.random.Uint64(), City: pick(a.random, "a", "b")}
			row.Email = w.drawEmail(a)
			for range a.random.IntN(3) {
				row.Tags = append(row.Tags, pick(a.random, "a", "b", "c"))
			}
			switch a.random.IntN(8) {
			case 0:
				p.Delete(tx, key)
			case 1:
				if err := p.Create(tx, key, row); !errors.Is(err, table.ErrExists) {
					tx.Fail(err)
				}
			case 2:
				p.PutWith(tx, key, row, table.PutOptions{TTL: time.Second})
			case 3:
				p.PutWith(tx, key, row, table.PutOptions{KeepTTL: true})
			default:
				p.PutWith(tx, key, row, table.PutOptions{RemoveTTL: true})
			}
		}
		return nil
	})
	switch {
	case err == nil:
		a.progressed()
	case errors.Is(err, table.ErrDuplicate):
		a.reached.add("duplicate refused")
	case errors.Is(err, table.ErrNotBuilt) && w.overwritten.Load(): // A unique index has to be built again.
	case errors.Is(err, table.ErrIndexMismatch), errors.Is(err, table.ErrNotBuilt):
		a.failf("%s was refused because of the schema: %v", a.name, err)
	}
}

// buildIndex sometimes drops an index, and then builds one, which the other builder may do too.
func (a *actor) buildIndex(p people) {
	ctx, cancel := a.callContext()
	defer cancel()
	if !a.isCalm() && a.random.IntN(3) == 0 {
		_ = p.DropIndex(ctx, a.client, pick(a.random, "email", "tag")) // The check accepts either outcome.
		a.pause(time.Second)
	}
	opts := table.BuildOptions{BatchRows: 1 + a.random.IntN(4), Progress: func(int) { a.pause(50 * time.Millisecond) }}
	err := p.indexes[pick(a.random, "city", "email", "email", "tag", "tag")].BuildWith(ctx, a.client, opts)
	if duplicate, ok := errors.AsType[*table.DuplicateError](err); ok {
		a.reached.add("duplicate found by a build")
		_ = p.On(a.client).Delete(ctx, duplicate.Key.(string)) // If it fails, the next build reports it again.
	}
	if err == nil {
		a.progressed()
	}
}

// queryIndex runs a query without choosing a level.
func (w *tables) queryIndex(a *actor, p people) {
	ctx, cancel := a.callContext()
	defer cancel()
	read := w.beginRead(a)
	q := answer{form: formRows, index: pick(a.random, "city", "tag"), value: pick(a.random, "a", "b")}
	for row, err := range p.indexes[q.index].All(ctx, a.client, q.value) {
		if errors.Is(err, table.ErrIndexMismatch) {
			a.failf("%s: %v", a.name, err)
		}
		if err != nil {
			return
		}
		q.ids = append(q.ids, row.ID)
	}
	read.answers = []answer{q}
	read.ended = time.Now()
	w.keep(read)
	a.reached.add("index queried")
	a.progressed()
}

// tableState is the table at one revision. It is decoded as docs/internals/format.md describes, without
// package table.
type tableState struct {
	items   map[string]model.Item
	rows    map[string]person
	indexes map[string]catalogIndex
	// keys has the keys of rows, in order.
	keys []string
	// migrating is set while a migration has passed only a part of the rows.
	migrating bool
	// migrated has the migrations that have ever finished. A restore may have undone them since.
	migrated map[string]bool
	// restored is set from the first revision of a restored cluster on.
	restored bool
}

type catalogIndex struct {
	State                   string
	Generation              int
	Lagging                 bool
	Unique, Compact, Shared bool
	Rebuild, Invalid        bool
}

// isBuilt reports whether queries can use the index as it is.
func (x catalogIndex) isBuilt() bool { return (x.State == "ready" || x.Lagging) && !x.Rebuild }

// check checks the indexes at every revision, and that each read saw one of the revisions that its level allows.
func (w *tables) check() {
	s := tableState{items: map[string]model.Item{}, rows: map[string]person{}, migrated: map[string]bool{}}
	for _, c := range append([]commit{{}}, w.history.recorded()...) {
		if err := s.apply(c.events, w.reached); err != nil {
			w.failf("revision %d: %v", c.revision, err)
		}
		s.restored = s.restored || c.restored
		for name := range s.indexes {
			if err := s.checkIndex(name, c.seenAt); err != nil {
				w.failf("revision %d: index %s: %v", c.revision, name, err)
			}
		}
		w.reads = slices.DeleteFunc(w.reads, func(read tableRead) bool {
			explained := s.explains(read, c.revision)
			if explained {
				s.countSituations(read, w.reached)
			}
			return explained
		})
	}
	for _, read := range w.reads {
		w.failf("no revision explains %s", read.describe(w.began))
	}
}

func (s *tableState) apply(events []model.Event, reached *counters) (err error) {
	for _, e := range events {
		key := string(e.Item.Key)
		if s.items[key] = e.Item; e.Deleted {
			delete(s.items, key)
		}
		switch rowKey, isRow := strings.CutPrefix(key, "people/row/"); {
		case isRow && e.Deleted:
			if delete(s.rows, rowKey); e.Previous.Lease != 0 {
				reached.add("row with a TTL removed")
			}
		case isRow:
			var row person
			err = errors.Join(err, msgpack.Unmarshal(e.Item.Value, &row))
			if s.rows[rowKey] = row; s.indexes["tag"].State == "building" {
				reached.add("row written during a build")
			}
		case strings.Contains(key, "/new/"):
			reached.add("row marked as pending")
		case strings.HasPrefix(key, "people/migration/~/"):
			reached.add("row marked for a migration")
		case strings.HasPrefix(key, "people/migration/"):
			var progress struct {
				Done bool `msgpack:"done"`
			}
			if !e.Deleted {
				err = errors.Join(err, msgpack.Unmarshal(e.Item.Value, &progress))
			}
			s.migrating = !e.Deleted && !progress.Done
			if progress.Done {
				s.migrated[strings.TrimPrefix(key, "people/migration/")] = true
			}
		case key == "people/catalog" && e.Deleted:
			s.indexes = nil
		case key == "people/catalog":
			var catalog struct{ Indexes map[string]catalogIndex }
			err = errors.Join(err, json.Unmarshal(e.Item.Value, &catalog))
			for name, index := range catalog.Indexes {
				if index.Shared {
					reached.add("second entry for a unique value")
				}
				if old := s.indexes[name]; index.Lagging && old.State == "building" && !old.Lagging {
					reached.add("index built")
				}
			}
			s.indexes = catalog.Indexes
		}
	}
	s.keys = slices.Sorted(maps.Keys(s.rows))
	return err
}

// checkIndex checks that a ready index equals the table, and that one being built is a part of it. A
// lagging index may lack only the rows that are marked.
func (s *tableState) checkIndex(name string, now time.Time) error {
	index := s.indexes[name]
	if index.State == "unbuilt" || index.Invalid {
		return nil
	}
	prefix := fmt.Sprintf("people/index/%s/%d/value/", name, index.Generation)
	expected, owners := map[string]model.LeaseID{}, map[string]string{}
	for key, row := range s.rows {
		mark, marked := s.items[markKey(name, index, key)]
		if marked && mark.Lease != s.items["people/row/"+key].Lease {
			return fmt.Errorf("the mark of row %s has another lease than the row", key)
		}
		for _, value := range personIndexes[name](row) {
			entry := s.entryKey(index, prefix+value+" ", key)
			expected[entry] = s.items["people/row/"+key].Lease
			_, present := s.items[entry]
			switch {
			case !present && (index.State == "ready" || index.Lagging && !marked):
				return fmt.Errorf("entry %q is missing", entry)
			case s.hasExpired(key, now): // Another row may take its unique value.
			case present && name == "email" && owners[value] != "":
				return fmt.Errorf("rows %s and %s both have %s", key, owners[value], value)
			case present:
				owners[value] = key
			}
		}
	}
	for key, item := range s.items {
		if lease, ok := expected[key]; strings.HasPrefix(key, prefix) && (!ok || lease != item.Lease) {
			return fmt.Errorf("entry %q has no row with its value and its lease", key)
		}
	}
	return nil
}

// entryKey returns the key of a row's entry for the value with a prefix, or one that must not exist.
func (s *tableState) entryKey(index catalogIndex, prefix, row string) string {
	switch {
	case !index.Compact || !index.Unique:
		return prefix + row
	case string(s.items[prefix].Value) == row:
		return prefix
	case index.Shared:
		return prefix + row + "+"
	}
	return "the first entry under " + prefix
}

// hasExpired reports whether a row has a deadline that had passed at a time.
func (s *tableState) hasExpired(key string, at time.Time) bool {
	due, found := s.items["people/due/"+key]
	micros, _ := strconv.ParseInt(string(due.Value), 10, 64) // A wrong value makes the checks fail.
	return found && due.Lease == s.items["people/row/"+key].Lease && micros <= at.UnixMicro()
}
