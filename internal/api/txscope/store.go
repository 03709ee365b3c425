package txscope

import (
	"context"
	"reflect"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Embedded marks kv.Store, which kv/txn can't import.
type Embedded struct {
	store model.DB
	local Local
}

// NewEmbedded returns the mark of a store, whose Loans local serves. So the store needs no exported method for them.
func NewEmbedded(store model.DB, local Local) Embedded { return Embedded{store, local} }

// localFor returns nil unless db is the store itself.
func (e *Embedded) localFor(db any) Local {
	if db != any(e.store) {
		return nil
	}
	return e.local
}

// Remote marks client.Client.
type Remote struct{}

// Routed marks the handle of Host.DB and Client.DB, which is embedded at some times and remote at others.
type Routed struct{}

// Router is a DB with the mark Routed.
type Router interface {
	isRouted()
	Local
	// Identity returns a pointer that the handles of a store share.
	Identity() any
	// IsEmbedded reports whether calls now go to a replica in this process.
	IsEmbedded() bool
	// Bind chooses the handle's store with a read at a level, unless it has one already. It returns the store's ID.
	Bind(ctx context.Context, level model.ReadLevel) (id uint64, err error)
	// OnPresentStore runs a transaction whose first reads may be outdated. If they have led a new handle to a store
	// that turns out to be dropped, it runs the transaction again, on the store that has the name now.
	OnPresentStore(transaction func(model.DB) error) error
}

//lint:ignore U1000 A type of another package implements Router by embedding the mark.
func (Routed) isRouted() {}

func (Embedded) isEmbedded() {}
func (Remote) isRemote()     {}

// IsEmbedded reports whether db is known to read from a replica in this process.
func IsEmbedded(db model.DB) bool {
	inner := unwrap(db)
	if router, ok := inner.(Router); ok {
		return router.IsEmbedded()
	}
	_, ok := inner.(interface{ isEmbedded() })
	return ok
}

// EntryLimit returns the size in bytes above which db refuses a transaction. Only a replica knows its segment size, so
// for a remote store that is the limit of any store.
func EntryLimit(db model.DB) int {
	var local Local
	switch db := unwrap(db).(type) {
	case Router:
		local = db
	case interface{ localFor(any) Local }:
		local = db.localFor(db)
	}
	if local == nil {
		return kvlimit.LargestEntryBytes
	}
	return local.EntryLimit()
}

// IsRemote reports whether db is known to be a client.
func IsRemote(db model.DB) bool {
	switch unwrap(db).(type) {
	case Router:
		return !IsEmbedded(db)
	case interface{ isRemote() }:
		return true
	}
	return false
}

// IsUnwrapped reports whether db is a store, a client or a handle itself. Those have their mark as the first field.
func IsUnwrapped(db any) bool {
	v := reflect.Indirect(reflect.ValueOf(db))
	if v.Kind() != reflect.Struct || v.NumField() == 0 {
		return false
	}
	mark := v.Field(0).Type()
	return mark == reflect.TypeFor[Embedded]() || mark == reflect.TypeFor[Remote]() || mark == reflect.TypeFor[Routed]()
}

// RetainsNoRequest reports whether db is known to be done with a model.Txn once it has returned its result.
// A wrapper might keep it.
func RetainsNoRequest(db model.DB) bool { return IsEmbedded(db) && IsUnwrapped(db) }

// unwrap returns the pointer that db is or wraps, or nil.
func unwrap(db model.DB) any {
	pointer := pointerIn(reflect.ValueOf(db))
	if !pointer.IsValid() {
		return nil
	}
	if !pointer.CanInterface() { // It is in an unexported field.
		pointer = reflect.NewAt(pointer.Type().Elem(), pointer.UnsafePointer())
	}
	return pointer.Interface()
}

// AddressOf identifies a DB that is a pointer, or a struct that wraps one. It returns nil for others.
func AddressOf(db model.DB) *byte {
	if pointer := Identity(unwrap(db)); pointer != nil {
		return (*byte)(reflect.ValueOf(pointer).UnsafePointer())
	}
	return nil
}

// Identity returns db, or for a Router what it shares with the other handles of its store.
func Identity(db any) any {
	if router, ok := db.(Router); ok {
		return router.Identity()
	}
	return db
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
