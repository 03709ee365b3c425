package table_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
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
	movedParcel struct {
		_           struct{} `table:"removed=Qty"`
		Email, City string
		Box         countedCarton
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

// jsonPacked is like packed, but its methods write any T as JSON.
type jsonPacked[T any] struct{ V T }

func (p jsonPacked[T]) MarshalBinary() ([]byte, error) { return json.Marshal(struct{ V T }(p)) }

func (p *jsonPacked[T]) UnmarshalBinary(data []byte) error {
	return json.Unmarshal(data, (*struct{ V T })(p))
}

// These are the encodings of the row types that have marshaling methods.
const (
	jsonMethods = "JSON methods"
	gobMethods  = "gob methods"
)

var jsonParcelTypes = []parcelType{
	newPackedType[jsonPacked[plainParcel[int32, carton]]](jsonMethods),
	newPackedType[jsonPacked[bareParcel[carton]]](jsonMethods),
	newPackedType[jsonPacked[notedParcel[weighedCarton]]](jsonMethods),
	newPackedType[jsonPacked[taggedParcel]](jsonMethods),
	newPackedType[jsonPacked[renamedParcel]](jsonMethods),
	newPackedType[jsonPacked[replacedParcel]](jsonMethods),
}

var gobParcelTypes = []parcelType{
	newPackedType[packed[plainParcel[int32, carton]]](gobMethods),
	newPackedType[packed[bareParcel[carton]]](gobMethods),
	newPackedType[packed[notedParcel[weighedCarton]]](gobMethods),
	newPackedType[packed[renamedParcel]](gobMethods),
	newPackedType[packed[replacedParcel]](gobMethods),
}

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
	newParcelType[movedParcel](),
}

// parcelType describes a row type by the stored paths of its fields, such as "Box.Size".
type parcelType struct {
	reflect.Type
	leaves  map[string]reflect.StructField
	removed []string
	// methods is the encoding of its marshaling methods, or empty.
	methods string
	declare func(v parcelVersion, build string) *parcelTable
}

func newParcelType[V any]() parcelType {
	p := parcelType{Type: reflect.TypeFor[V](), leaves: map[string]reflect.StructField{}, declare: declareParcels[V]}
	p.addFields(p.Type, "", nil)
	return p
}

// newPackedType describes a type whose methods store its only field. The paths are those within that field.
func newPackedType[V any](methods string) parcelType {
	p := parcelType{Type: reflect.TypeFor[V](), leaves: map[string]reflect.StructField{}, declare: declareParcels[V]}
	p.methods = methods
	p.addFields(p.Field(0).Type, "", []int{0})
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

// moves reports whether a field of old is in p's Box.
func (p parcelType) moves(old parcelType) bool {
	return slices.ContainsFunc(old.beyond(p), func(path string) bool { return p.leaves["Box."+path].Type != nil })
}

// canChange reports whether p can change a row with these unknown fields. In gob it can't keep them, only erase them.
func (p parcelType) canChange(unknown []string) bool {
	isUndeclared := func(path string) bool { return !slices.Contains(p.removed, path) }
	return p.methods != gobMethods || !slices.ContainsFunc(unknown, isUndeclared)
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

// addPaths adds the fields of p that a row lacks, as zero.
func (p parcelType) addPaths(row fields) {
	for path := range p.leaves {
		row[path] += 0
	}
}

// unknown returns the fields of a row that p lacks.
func (p parcelType) unknown(row fields) []string {
	isKnown := func(path string) bool { return p.leaves[path].Type != nil }
	return slices.DeleteFunc(slices.Collect(maps.Keys(row)), isKnown)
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
	// migrations ends with the one that fills the fields of filler, if that is set.
	migrations []parcelMigration
	filler
	// refusal is the error for a version that the guide does not allow.
	refusal error
	// mistake is what is wrong with its migrations, or empty.
	mistake string
}

func (v parcelVersion) String() string {
	return fmt.Sprintf("%v, codec %T, indexes %+v, migrations %v, %+v, mistake %q",
		v.Type, v.codec, v.indexes, v.migrations, v.filler, v.mistake)
}

// parcelTable is the table of one run of a version, with rows as fields. A nil tx selects the call on db.
type parcelTable struct {
	parcelVersion
	table  table.Any
	get    func(ctx context.Context, db kv.DB, tx *kv.Tx, key int) (fields, error)
	put    func(ctx context.Context, db kv.DB, key int, row fields, opts table.PutOptions) error
	load   func(ctx context.Context, db kv.DB, key int, row fields, opts table.PutOptions) error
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
	// deleteIn deletes the rows whose keys are at least first.
	deleteIn func(tx *kv.Tx, first int) (int, error)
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
	p.load = func(ctx context.Context, db kv.DB, key int, row fields, opts table.PutOptions) error {
		put := func(int, V) table.PutOptions { return opts }
		_, err := parcels.On(db).LoadWith(ctx, maps.All(map[int]V{key: valueOf(row)}), put, table.BulkOptions{})
		return err
	}
	p.putAll = func(tx *kv.Tx, key int, row fields) { parcels.PutAll(tx, maps.All(map[int]V{key: valueOf(row)})) }
	p.create = func(tx *kv.Tx, key int, row fields) error { return parcels.Create(tx, key, valueOf(row)) }
	declareParcelMigrations(v, parcels)
	declareParcelIndexes(p, parcels)
	return p
}

func declareParcelMigrations[V any](v parcelVersion, parcels *table.Table[int, V]) {
	for _, migration := range v.migrations {
		if migration.retired {
			parcels.RetireMigration(migration.name)
			continue
		}
		parcels.Migrate(migration.name, func(key int, value *V) error {
			v.write(value, migration.changes(key, v.read(value)))
			return nil
		})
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
	deleteIn := func(tx *kv.Tx, first int) (int, error) {
		return q.Filter(func(key int, _ V) bool { return key >= first }).DeleteIn(tx)
	}
	return parcelQuery{rows: rows, count: q.Count, deleteIn: deleteIn}
}
