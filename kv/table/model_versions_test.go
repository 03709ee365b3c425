package table_test

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// The row types of TestVersionsAgreeWithTheModel. As in TestPairsOfSchemas, each field holds a small number.
type (
	plainParcel[Q, B any] struct {
		Email, City string
		Qty         Q
		Box         B
	}
	bareParcel[B any] struct {
		Email, City string
		Box         B
	}
	notedParcel[B any] struct {
		Email, City, Note string
		Qty               int32
		Box               B
	}
	taggedParcel struct {
		Email, City string
		Count       int32 `msgpack:"Qty" json:"Qty"`
		Box         carton
	}
	renamedParcel struct {
		Email, City string
		Count       int32
		Box         carton
	}
	replacedParcel struct {
		_           struct{} `table:"removed=Qty"`
		Email, City string
		Count       int32
		Box         weighedCarton
	}

	carton         struct{ Size int32 }
	weighedCarton  struct{ Size, Weight int32 }
	renamedCarton  struct{ Length int32 }
	countedCarton  struct{ Size, Qty int32 }
	replacedCarton struct {
		_      struct{} `table:"removed=Size"`
		Length int32
	}
)

var parcelTypes = []parcelType{
	newParcelType[plainParcel[int32, carton]](),
	newParcelType[plainParcel[float64, carton]](),
	newParcelType[plainParcel[string, carton]](),
	newParcelType[plainParcel[int64, *weighedCarton]](),
	newParcelType[plainParcel[int32, renamedCarton]](),
	newParcelType[plainParcel[int32, replacedCarton]](),
	newParcelType[bareParcel[carton]](),
	newParcelType[bareParcel[weighedCarton]](),
	newParcelType[bareParcel[countedCarton]](),
	newParcelType[notedParcel[carton]](),
	newParcelType[notedParcel[weighedCarton]](),
	newParcelType[taggedParcel](),
	newParcelType[renamedParcel](),
	newParcelType[replacedParcel](),
}

// parcelType describes a row type by the stored paths of its fields, such as "Box.Size".
type parcelType struct {
	reflect.Type
	leaves  map[string]reflect.StructField
	removed []string
	declare func(v parcelVersion, build string) *parcelTable
}

func newParcelType[V any]() parcelType {
	p := parcelType{Type: reflect.TypeFor[V](), leaves: map[string]reflect.StructField{}, declare: declareParcels[V]}
	p.addFields(p.Type, "", nil)
	return p
}

func (p *parcelType) addFields(typ reflect.Type, prefix string, index []int) {
	for f := range typ.Fields() {
		f.Index = slices.Concat(index, f.Index)
		if f.Type.Kind() == reflect.Pointer {
			f.Type = f.Type.Elem()
		}
		switch {
		case f.Name == "_":
			p.removed = append(p.removed, prefix+strings.TrimPrefix(f.Tag.Get("table"), "removed="))
		case f.Type.Kind() == reflect.Struct:
			p.addFields(f.Type, prefix+storedName(f)+".", f.Index)
		default:
			p.leaves[prefix+storedName(f)] = f
		}
	}
}

func (p parcelType) paths() []string { return slices.Sorted(maps.Keys(p.leaves)) }

// beyond returns the paths that other lacks.
func (p parcelType) beyond(other parcelType) []string {
	return slices.DeleteFunc(p.paths(), func(path string) bool { return other.leaves[path].Type != nil })
}

// renames reports whether p drops a field of old without saying so, and adds one to any struct. A field
// that old declares as removed is not new: p is then taken for the version before old.
func (p parcelType) renames(old parcelType) bool {
	for _, dropped := range old.beyond(p) {
		for _, added := range p.beyond(old) {
			declared := slices.Contains(p.removed, dropped) || slices.Contains(old.removed, added)
			if !declared {
				return true
			}
		}
	}
	return false
}

// retypes reports whether a field is a number in one type and a string in the other.
func (p parcelType) retypes(old parcelType) bool {
	for path, f := range p.leaves {
		before, shared := old.leaves[path]
		if shared && (before.Type.Kind() == reflect.String) != (f.Type.Kind() == reflect.String) {
			return true
		}
	}
	return false
}

func (p parcelType) read(pointer any) fields {
	row := fields{}
	for path, f := range p.leaves {
		row[path] = 0
		if v, err := reflect.ValueOf(pointer).Elem().FieldByIndexErr(f.Index); err == nil {
			row[path] = numberOf(v)
		}
	}
	return row
}

// write sets the fields that row has.
func (p parcelType) write(pointer any, row fields) {
	value := reflect.ValueOf(pointer).Elem()
	if box := value.FieldByName("Box"); box.Kind() == reflect.Pointer && box.IsNil() {
		box.Set(reflect.New(box.Type().Elem()))
	}
	for path, number := range row {
		setNumber(value.FieldByIndex(p.leaves[path].Index), number)
	}
}

// parcelVersion is the source code of one version of a program.
type parcelVersion struct {
	parcelType
	codec   table.Codec
	indexes indexSet
	// finished declares a migration that was done before the table had rows, and so must never run.
	finished bool
	// retired declares that migration as retired.
	retired bool
	// fills is the field to which a migration adds filling(key), or empty. That field has an index too.
	fills string
}

func filling(key int) int { return 100 + key }

func (v parcelVersion) String() string {
	return fmt.Sprintf("%v, codec %T, indexes %+v, finished migration %t, retired %t, fills %q",
		v.Type, v.codec, v.indexes, v.finished, v.retired, v.fills)
}

func drawFirstVersion(random *rand.Rand) parcelVersion {
	indexes, _ := indexSet{}.evolve(random)
	return parcelVersion{
		parcelType: parcelTypes[random.IntN(len(parcelTypes))],
		codec:      []table.Codec{nil, table.JSON{}}[random.IntN(2)],
		indexes:    indexes,
		finished:   random.IntN(2) == 0,
	}
}

// drawNext returns a next version, and the error with which it must be refused. That is nil if the guide allows it.
func (v parcelVersion) drawNext(random *rand.Rand) (next parcelVersion, refusal error) {
	next = v
	indexes, unversioned := v.indexes.evolve(random)
	if unversioned { // Nothing else changes, because the table may accept that much of the version.
		next.indexes = indexSet{}
		for field, d := range v.indexes {
			d.Folded = true
			next.indexes[field] = d
		}
		return next, table.ErrIndexMismatch
	}
	next.indexes = indexes
	next.parcelType = parcelTypes[random.IntN(len(parcelTypes))]
	next.retired = v.finished && random.IntN(2) == 0
	if added := next.beyond(v.parcelType); len(added) > 0 && random.IntN(4) > 0 {
		next.fills = added[random.IntN(len(added))]
	} else if random.IntN(2) == 0 {
		next.fills = next.paths()[0] // A field of Box, which v mostly has too.
	}
	if next.renames(v.parcelType) || next.retypes(v.parcelType) {
		return next, table.ErrEncodingMismatch
	}
	return next, nil
}

// parcelTable is the table of one run of a version, with rows as fields. A nil tx selects the call on db.
type parcelTable struct {
	parcelVersion
	table  table.Any
	get    func(ctx context.Context, db kv.DB, tx *kv.Tx, key int) (fields, error)
	put    func(ctx context.Context, db kv.DB, key int, row fields, opts table.PutOptions) error
	load   func(ctx context.Context, db kv.DB, key int, row fields) error
	putAll func(tx *kv.Tx, key int, row fields)
	create func(tx *kv.Tx, key int, row fields) error
	delete func(tx *kv.Tx, key int)
	all    parcelQuery
	where  map[string]func(number int) parcelQuery
	verify map[string]func(context.Context, kv.DB) error
}

type parcelQuery struct {
	rows  func(ctx context.Context, db kv.DB, tx *kv.Tx, level kv.ReadLevel) (map[int]fields, error)
	count func(ctx context.Context, db kv.DB) (int, error)
}

func declareParcels[V any](v parcelVersion, build string) *parcelTable {
	parcels := table.NewWith[int, V]("parcels", table.Options{Codec: v.codec})
	table.SetBuild(parcels, build)
	valueOf := func(row fields) (value V) {
		v.write(&value, row)
		return value
	}
	p := &parcelTable{parcelVersion: v, table: parcels, delete: parcels.Delete, all: queryParcels(v, parcels.Query())}
	p.get = func(ctx context.Context, db kv.DB, tx *kv.Tx, key int) (fields, error) {
		if tx != nil {
			value, err := parcels.Get(tx, key)
			return v.read(&value), err
		}
		value, err := parcels.On(db).Get(ctx, key)
		return v.read(&value), err
	}
	p.put = func(ctx context.Context, db kv.DB, key int, row fields, opts table.PutOptions) error {
		return parcels.On(db).PutWith(ctx, key, valueOf(row), opts)
	}
	p.load = func(ctx context.Context, db kv.DB, key int, row fields) error {
		_, err := parcels.On(db).Load(ctx, maps.All(map[int]V{key: valueOf(row)}), table.BulkOptions{})
		return err
	}
	p.putAll = func(tx *kv.Tx, key int, row fields) { parcels.PutAll(tx, maps.All(map[int]V{key: valueOf(row)})) }
	p.create = func(tx *kv.Tx, key int, row fields) error { return parcels.Create(tx, key, valueOf(row)) }
	declareParcelMigrations(v, parcels)
	declareParcelIndexes(p, parcels)
	return p
}

// declareParcelMigrations declares migrations that add to a field, so that each run shows.
func declareParcelMigrations[V any](v parcelVersion, parcels *table.Table[int, V]) {
	addTo := func(path string) func(int, *V) error {
		return func(key int, value *V) error {
			v.write(value, fields{path: v.read(value)[path] + filling(key)})
			return nil
		}
	}
	if v.retired {
		parcels.RetireMigration("finished")
	} else if v.finished {
		parcels.Migrate("finished", addTo("City"))
	}
	if v.fills != "" {
		parcels.Migrate("fill", addTo(v.fills))
	}
}

func declareParcelIndexes[V any](p *parcelTable, parcels *table.Table[int, V]) {
	p.where = map[string]func(int) parcelQuery{}
	p.verify = map[string]func(context.Context, kv.DB) error{}
	indexes := maps.Clone(p.indexes)
	if p.fills != "" {
		indexes[p.fills] = indexDeclaration{Version: 1}
	}
	for _, path := range slices.Sorted(maps.Keys(indexes)) {
		d := indexes[path]
		if d.Retires > 0 {
			parcels.RetireIndex(path, d.Retires)
		}
		if d.Version == 0 {
			continue
		}
		declare := table.Index[string, int, V]
		if d.Unique {
			declare = table.UniqueIndex[string, int, V]
		}
		indexValue := func(number int) string { return d.value(fmt.Sprint("N", number)) }
		x := declare(parcels, path, func(value V) string { return indexValue(p.read(&value)[path]) }).Version(d.Version)
		p.verify[path] = x.Verify
		p.where[path] = func(number int) parcelQuery {
			return queryParcels(p.parcelVersion, x.Where(indexValue(number)))
		}
	}
}

func queryParcels[I, V any](v parcelVersion, q table.Query[I, int, V]) parcelQuery {
	rows := func(ctx context.Context, db kv.DB, tx *kv.Tx, level kv.ReadLevel) (map[int]fields, error) {
		found := q.At(level).Rows(ctx, db)
		if tx != nil {
			found = q.RowsIn(tx)
		}
		all := map[int]fields{}
		for row, err := range found {
			if err != nil {
				return nil, err
			}
			all[row.Key] = v.read(&row.Value)
		}
		return all, nil
	}
	return parcelQuery{rows: rows, count: q.Count}
}
