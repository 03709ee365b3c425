package table_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

var (
	pairSeed  = flag.Uint64("pairs.seed", 1, "the first seed of TestPairsOfSchemas")
	pairSeeds = flag.Uint64("pairs.seeds", tier.Pick[uint64](100, 200), "the number of seeds of TestPairsOfSchemas")
)

// The row types of TestPairsOfSchemas. Each field holds a small number in the form that its type allows.
type (
	withQty[T any] struct {
		Email, City string
		Qty         T
	}
	withoutQty struct{ Email, City string }
	withNote   struct {
		Email, City, Note string
		Qty               int32
	}
	renamedWithTag struct {
		Email, City string
		Count       int32 `msgpack:"Qty" json:"Qty"`
	}
	renamedWithoutTag struct {
		Email, City string
		Count       int32
	}
	withRemoval struct {
		Email, City string
		Count       int32
		_           struct{} `table:"removed=Qty,removed=Note"`
	}
	// All members have the same Kind. A ranked one has its number in Rank too.
	member       struct{ Kind, Name string }
	rankedMember struct {
		Kind, Name string
		Rank       int32
	}
)

// rowType is a row type, with the kind of its stored field Qty.
type rowType struct {
	kind    string
	declare func(table.Codec, indexSet) *program
}

// memberTypes lists pairs of row types of which the first lacks a field in its list's elements.
var memberTypes = [][2]rowType{
	{{"members", declareProgram[withQty[[]member]]}, {"members", declareProgram[withQty[[]rankedMember]]}},
	{{"members", declareProgram[withQty[[][]member]]}, {"members", declareProgram[withQty[[][]rankedMember]]}},
}

var rowTypes = []rowType{
	{"number", declareProgram[withQty[int32]]},
	{"number", declareProgram[withQty[int64]]},
	{"number", declareProgram[withQty[float64]]},
	{"number", declareProgram[withNote]},
	{"number", declareProgram[renamedWithTag]},
	{"string", declareProgram[withQty[string]]},
	{"list", declareProgram[withQty[[]int32]]},
	{"lists of numbers", declareProgram[withQty[[][]int32]]},
	{"lists of strings", declareProgram[withQty[[][]string]]},
	{"numbers by name", declareProgram[withQty[map[string]int32]]},
	{"numbers by number", declareProgram[withQty[map[int32]int32]]},
	{"lists by name", declareProgram[withQty[map[string][]int32]]},
	{"", declareProgram[withoutQty]},
	{"", declareProgram[renamedWithoutTag]},
	{"", declareProgram[withRemoval]},
}

// indexDeclaration describes an index on one field. Version 0 means that the program lacks the index.
type indexDeclaration struct {
	Version        int
	Unique, Folded bool
	// Retires is the highest version that the program retires.
	Retires int
}

func (d indexDeclaration) value(text string) string {
	if d.Folded {
		return strings.ToLower(text)
	}
	return text
}

// indexSet has the declarations by field.
type indexSet map[string]indexDeclaration

var indexedFields = []string{"Email", "City"}

// evolve returns the indexes of a next version, and whether one has changed without a new version.
func (s indexSet) evolve(random *rand.Rand) (next indexSet, unversioned bool) {
	next = indexSet{}
	for _, field := range indexedFields {
		d := s[field]
		switch step := random.IntN(8); {
		case d.Version == 0 && step < 5: // add
			d = indexDeclaration{Version: 1, Unique: field == "Email"}
		case d.Version == 0, step < 2: // keep
		case step == 2: // remove
			d = indexDeclaration{}
		case step == 3: // retire
			d = indexDeclaration{Retires: d.Version}
		case step == 4: // relax
			d = indexDeclaration{Version: d.Version + 1}
		case step == 5: // change
			d.Version++
			d.Folded = true
		case step == 6: // change, and retire the old version
			d = indexDeclaration{Version: d.Version + 1, Folded: true, Retires: d.Version}
		default:
			d.Folded = true
			unversioned = true
		}
		next[field] = d
	}
	return next, unversioned
}

// fields has a row's numbers by the names under which they are stored.
type fields map[string]int

// program is one run of one version of a service.
type program struct {
	// removes is set if the row type declares every field that it lacks as removed.
	removes bool
	indexes indexSet
	table   table.Any
	// names lists the stored names of the program's fields.
	names []string
	// ranks is set if the program's members have a Rank.
	ranks bool
	// convert declares a conversion that gives each row the fields that the function returns.
	convert func(func(key int) (fields, error))
	// replace puts a row without reading it.
	replace func(ctx context.Context, db kv.DB, key int, row fields) error
	// update reads a row, and puts it with these fields.
	update func(tx *kv.Tx, key int, row fields) error
	delete func(tx *kv.Tx, key int)
	rows   func(t *testing.T, db kv.DB) map[int]fields
	where  map[string]func(t *testing.T, db kv.DB, number int) []int
	verify map[string]func(context.Context, kv.DB) error
}

func storedName(f reflect.StructField) string {
	if tag := f.Tag.Get("json"); tag != "" {
		return tag
	}
	return f.Name
}

func setNumber(v reflect.Value, n int) {
	switch v.Kind() {
	case reflect.String:
		v.SetString("N" + strconv.Itoa(n))
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		setNumber(v.Index(0), n)
	case reflect.Map:
		key := reflect.New(v.Type().Key()).Elem()
		elem := reflect.New(v.Type().Elem()).Elem()
		setNumber(key, n)
		setNumber(elem, n)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, elem)
	case reflect.Struct:
		v.Field(0).SetString("user")
		for i := 1; i < v.NumField(); i++ {
			setNumber(v.Field(i), n)
		}
	default:
		v.Set(reflect.ValueOf(n).Convert(v.Type()))
	}
}

// rankWeight combines a member's two numbers into one.
const rankWeight = 100

func numberOf(v reflect.Value) int {
	switch v.Kind() {
	case reflect.Slice, reflect.Map:
		sum := 0
		for _, elem := range v.Seq2() {
			sum += numberOf(elem)
		}
		return sum
	case reflect.Struct:
		ranked, _ := v.Interface().(rankedMember)
		return numberOf(v.FieldByName("Name")) + rankWeight*int(ranked.Rank)
	}
	n, _ := strconv.Atoi(strings.Trim(fmt.Sprint(v.Interface()), "N")) // An unset field counts as 0.
	return n
}

func declareProgram[V any](codec table.Codec, indexes indexSet) *program {
	items := table.NewWith[int, V]("items", table.Options{Codec: codec})
	p := &program{indexes: indexes, table: items, delete: items.Delete}
	for f := range reflect.TypeFor[V]().Fields() {
		if f.Name == "_" {
			p.removes = true
		} else {
			p.names = append(p.names, storedName(f))
		}
	}
	p.ranks = strings.Contains(reflect.TypeFor[V]().Name(), "rankedMember")
	valueOf := func(row fields) (value V) {
		for i, name := range p.names {
			setNumber(reflect.ValueOf(&value).Elem().Field(i), row[name])
		}
		return value
	}
	p.convert = func(convert func(int) (fields, error)) {
		table.Convert(items, "convert", func(key int, _ withoutQty) (V, error) {
			row, err := convert(key)
			return valueOf(row), err
		})
	}
	p.replace = func(ctx context.Context, db kv.DB, key int, row fields) error {
		return items.On(db).Put(ctx, key, valueOf(row))
	}
	p.update = func(tx *kv.Tx, key int, row fields) error {
		_, err := items.Get(tx, key)
		if err != nil && !errors.Is(err, kv.ErrNotFound) {
			return err
		}
		items.Put(tx, key, valueOf(row))
		return nil
	}
	p.rows = func(t *testing.T, db kv.DB) map[int]fields {
		all := map[int]fields{}
		for row, err := range items.Query().Rows(t.Context(), db) {
			require.NoError(t, err)
			all[row.Key] = fields{}
			for i, name := range p.names {
				all[row.Key][name] = numberOf(reflect.ValueOf(row.Value).Field(i))
			}
		}
		return all
	}
	declareIndexes(p, items)
	return p
}

func declareIndexes[V any](p *program, items *table.Table[int, V]) {
	p.where = map[string]func(*testing.T, kv.DB, int) []int{}
	p.verify = map[string]func(context.Context, kv.DB) error{}
	for _, field := range indexedFields {
		d := p.indexes[field]
		if d.Retires > 0 {
			items.RetireIndex(field, d.Retires)
		}
		if d.Version == 0 {
			continue
		}
		declare := table.Index[string, int, V]
		if d.Unique {
			declare = table.UniqueIndex[string, int, V]
		}
		x := declare(items, field, func(v V) string { return d.value(reflect.ValueOf(v).FieldByName(field).String()) })
		x = x.Version(d.Version)
		p.verify[field] = x.Verify
		p.where[field] = func(t *testing.T, db kv.DB, n int) []int {
			return keysOf(t, x.Where(d.value("N"+strconv.Itoa(n))).Rows(t.Context(), db))
		}
	}
}

// pairRun drives two versions, and keeps the rows that they have written.
type pairRun struct {
	t      *testing.T
	db     kv.DB
	random *rand.Rand
	want   map[int]fields
	writes int
	// ranked has the rows whose member has a Rank.
	ranked map[int]bool
}

func (r *pairRun) put(p *program, key int) {
	r.writes++
	row := fields{}
	for _, name := range p.names {
		row[name] = 1 + r.random.IntN(3)
	}
	row["Email"] = r.writes
	err := kv.Update(r.t.Context(), r.db, func(tx *kv.Tx) error { return p.update(tx, key, row) })
	if r.ranked[key] && !p.ranks && row["Qty"] != r.want[key]["Qty"] {
		require.ErrorContains(r.t, err, "either changed or replaced")
		return
	}
	require.NoError(r.t, err)
	r.ranked[key] = r.ranked[key] || p.ranks
	if r.want[key] == nil {
		r.want[key] = fields{}
	}
	maps.Copy(r.want[key], row)
}

func (r *pairRun) delete(p *program, key int) {
	require.NoError(r.t, kv.Update(r.t.Context(), r.db, func(tx *kv.Tx) error {
		p.delete(tx, key)
		return nil
	}))
	delete(r.want, key)
	delete(r.ranked, key)
}

// check compares what p reads with what was written. It does not query the indexes that other retires.
func (r *pairRun) check(p, other *program) {
	want := map[int]fields{}
	for key, row := range r.want {
		want[key] = fields{}
		for _, name := range p.names {
			want[key][name] = row[name]
		}
		if p.ranks && r.ranked[key] {
			want[key]["Qty"] += rankWeight * row["Qty"]
		}
	}
	require.Equal(r.t, want, p.rows(r.t, r.db))
	for field, where := range p.where {
		if p.indexes[field].Version <= other.indexes[field].Retires {
			continue
		}
		require.NoError(r.t, p.verify[field](r.t.Context(), r.db))
		for _, n := range []int{1, 2, 3, r.writes} {
			var keys []int
			for _, key := range slices.Sorted(maps.Keys(want)) {
				if want[key][field] == n {
					keys = append(keys, key)
				}
			}
			require.Equal(r.t, keys, where(r.t, r.db, n), "%s = %d", field, n)
		}
	}
}

// convert replaces old with next by a conversion that fails on one row, until a version has replaced that row.
func (r *pairRun) convert(old, next *program) {
	ctx := r.t.Context()
	db := oneRowAtATime{r.db}
	badKey := 1 + r.random.IntN(3)
	badEmail := r.want[badKey]["Email"]
	failsEarly := r.random.IntN(2) == 0
	fails := failsEarly
	next.convert(func(key int) (fields, error) {
		if fails && r.want[key]["Email"] == badEmail {
			return nil, errBadRow
		}
		return r.want[key], nil
	})
	afterFirstBatch := table.PrepareOptions{Progress: func(string, int) { fails = true }}
	require.ErrorIs(r.t, table.PrepareWith(ctx, db, afterFirstBatch, next.table), errBadRow)
	if failsEarly {
		require.NoError(r.t, table.Prepare(ctx, db, old.table))
		r.check(old, old)
		r.put(old, badKey)
	} else {
		require.NoError(r.t, next.replace(ctx, db, badKey, r.want[badKey]))
	}
	require.NoError(r.t, table.Prepare(ctx, db, next.table))
	r.check(next, next)
}

// oneRowAtATime refuses a transaction that writes several rows, so that a few rows take several batches.
type oneRowAtATime struct{ kv.DB }

func (db oneRowAtATime) Txn(ctx context.Context, txn kv.Txn) (kv.TxnResult, error) {
	rows := 0
	for _, op := range txn.Success {
		if strings.HasPrefix(string(op.Key), "items/row/") {
			rows++
		}
	}
	if rows > 1 && !txn.ReadOnly() {
		return kv.TxnResult{}, kv.ErrTooLarge
	}
	return db.DB.Txn(ctx, txn)
}

// TestPairsOfSchemas deploys a random version beside another. Either the new one is refused and has changed nothing,
// or both start in any order and lose nothing, or a conversion replaces the old one.
func TestPairsOfSchemas(t *testing.T) {
	for seed := *pairSeed; seed < *pairSeed+*pairSeeds && !t.Failed(); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			onStore(t, func(t *testing.T, _ context.Context, store *kv.Store) { deployPair(t, store, seed) })
		})
	}
}

// renamesField reports whether a row type both adds a field, and drops one without declaring that. A field that the
// earlier type declares as removed is not new.
func renamesField(from, to *program) bool {
	lacksField := func(p, of *program) bool {
		return slices.ContainsFunc(of.names, func(name string) bool { return !slices.Contains(p.names, name) })
	}
	return lacksField(from, to) && lacksField(to, from) && !to.removes && !from.removes
}

func deployPair(t *testing.T, db kv.DB, seed uint64) {
	ctx := t.Context()
	random := rand.New(rand.NewPCG(seed, 0))
	codec := []table.Codec{nil, table.JSON{}}[random.IntN(2)]
	from, to := rowTypes[random.IntN(len(rowTypes))], rowTypes[random.IntN(len(rowTypes))]
	if from.kind == "numbers by number" && to.kind == "numbers by name" {
		codec = nil // JSON stores all keys as strings, so there the new version can read the rows.
	}
	if random.IntN(8) == 0 {
		pair := memberTypes[random.IntN(len(memberTypes))]
		first := random.IntN(2)
		from, to = pair[first], pair[1-first]
	}
	oldIndexes, _ := indexSet{}.evolve(random)
	newIndexes, unversioned := oldIndexes.evolve(random)
	declare := func(version int) *program {
		if version == 0 {
			return from.declare(codec, oldIndexes)
		}
		return to.declare(codec, newIndexes)
	}
	running := [2]*program{declare(0), declare(1)}
	t.Logf("from %T %+v to %T %+v", running[0].table, oldIndexes, running[1].table, newIndexes)
	r := pairRun{t: t, db: db, random: random, want: map[int]fields{}, ranked: map[int]bool{}}
	require.NoError(t, table.Prepare(ctx, db, running[0].table))
	for key := range 4 {
		r.put(running[0], key)
	}

	retyped := from.kind != to.kind && from.kind != "" && to.kind != ""
	if retyped && !unversioned && random.IntN(2) == 0 {
		r.convert(running[0], running[1])
		return
	}
	if retyped { // One row that both can read must not hide the change.
		putRaw(t, db, "items/row/00000000000000000009", map[bool]string{true: "\x80", false: "{}"}[codec == nil])
	}
	before := dump(t, db, "items/")
	err := table.Prepare(ctx, db, running[1].table)
	if retyped || unversioned || renamesField(running[0], running[1]) {
		require.Error(t, err)
		require.True(t, errors.Is(err, table.ErrEncodingMismatch) || errors.Is(err, table.ErrIndexMismatch), err)
		require.Equal(t, before, dump(t, db, "items/"), "a refused version changes nothing")
		r.delete(running[0], 9)
		r.put(running[0], 0)
		r.check(running[0], running[0])
		return
	}
	require.NoError(t, err)

	for range 16 {
		version := random.IntN(2)
		switch random.IntN(6) {
		case 0, 1:
			running[version] = declare(version)
			require.NoError(t, table.Prepare(ctx, db, running[version].table))
		case 2:
			r.delete(running[version], random.IntN(6))
		default:
			r.put(running[version], random.IntN(6))
		}
		r.check(running[0], running[1])
		r.check(running[1], running[0])
	}
	rollback := declare(0)
	require.NoError(t, table.Prepare(ctx, db, rollback.table))
	r.check(rollback, rollback)
}
