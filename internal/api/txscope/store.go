package txscope

import (
	"reflect"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Embedded marks kv.Store, which kv/txn can't import.
type Embedded struct{}

// Remote marks client.Client.
type Remote struct{}

func (Embedded) isEmbedded() {}
func (Remote) isRemote()     {}

// IsEmbedded reports whether db is known to read from a replica in this process.
func IsEmbedded(db model.DB) bool { return wraps[interface{ isEmbedded() }](db) }

// IsRemote reports whether db is known to be a client.
func IsRemote(db model.DB) bool { return wraps[interface{ isRemote() }](db) }

// IsUnwrapped reports whether db is a store or a client itself. Those have their mark as the first field.
func IsUnwrapped(db any) bool {
	v := reflect.Indirect(reflect.ValueOf(db))
	if v.Kind() != reflect.Struct || v.NumField() == 0 {
		return false
	}
	mark := v.Field(0).Type()
	return mark == reflect.TypeFor[Embedded]() || mark == reflect.TypeFor[Remote]()
}

// RetainsNoRequest reports whether db is known to be done with a model.Txn once it has returned its result.
// A wrapper might keep it.
func RetainsNoRequest(db model.DB) bool { return IsEmbedded(db) && IsUnwrapped(db) }

func wraps[T any](db model.DB) bool {
	pointer := pointerIn(reflect.ValueOf(db))
	if !pointer.IsValid() {
		return false
	}
	_, ok := reflect.Zero(pointer.Type()).Interface().(T)
	return ok
}

// AddressOf identifies a DB that is a pointer, or a struct that wraps one. It returns nil for others.
func AddressOf(db model.DB) *byte {
	if pointer := pointerIn(reflect.ValueOf(db)); pointer.IsValid() {
		return (*byte)(pointer.UnsafePointer())
	}
	return nil
}

// pointerIn does not look behind a pointer, where a wrapper may be changing its fields.
func pointerIn(db reflect.Value) reflect.Value {
	switch db.Kind() {
	case reflect.Pointer:
		return db
	case reflect.Interface:
		return pointerIn(db.Elem())
	case reflect.Struct:
		want := reflect.TypeFor[model.DB]()
		for i := range db.NumField() {
			if t := db.Field(i).Type(); t == want || t.Implements(want) {
				return pointerIn(db.Field(i))
			}
		}
	}
	return reflect.Value{}
}
