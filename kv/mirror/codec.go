package mirror

import (
	"bytes"
	"context"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/keylog"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Codec converts between the store's items and a mirror's keys and values. EncodeKey and Decode are
// required.
type Codec[K, V any] struct {
	// EncodeKey converts a mirror's key to the full key in the store, including the prefix. It must
	// be safe for concurrent use.
	EncodeKey func(K) ([]byte, error)
	// Decode converts an item of the store to a mirror's key and value. It is called for each item that is loaded or
	// changed. If K or V has maps, slices, pointers or interfaces, it is called again for each read, so that no reader
	// can change what another gets. Decode may keep the item's slices, and must not read the mirror.
	//
	// An error or a panic does not stop the mirror: it is stored in Entry.Err. If possible, return the decoded key along
	// with the error.
	Decode func(model.Item) (K, V, error)
	// Deadlines, if set, returns one wall-clock time for each item, or the zero time for none. An
	// entry is absent from the snapshots that are published after its deadline, and returns if the
	// clock goes back. The mirror publishes a snapshot when a deadline passes, even while the store
	// is unreachable. Deadlines is called on the mirror's goroutine, before Decode, for each page of
	// a load and each batch of changes. It may give an item another Value to decode. An error is handled
	// like a failed read of the store.
	Deadlines func(ctx context.Context, items []model.Item) ([]time.Time, error)
	// Concurrent allows concurrent calls of Decode. Without it, readers take turns to decode.
	Concurrent bool
	// Shared decodes each item only once. All readers then share the keys and values, and must not modify them.
	Shared bool
}

// decoder makes the entries of a mirror.
type decoder[K, V any] struct {
	Codec[K, V]
	// copiesKeys and copiesValues are set if a reader could change another's keys or values.
	copiesKeys, copiesValues bool
	// mu serializes the calls of Decode, unless they may be concurrent.
	mu sync.Mutex
}

// typedRecord holds a record and its entry in one allocation. The entry has no Value if values are copied.
type typedRecord[K, V any] struct {
	record record
	entry  Entry[K, V]
	// item is nil if readers can share the entry.
	item *model.Item
}

// newRecord returns a record that has only its entry.
func (d *decoder[K, V]) newRecord(item model.Item) *record {
	r := new(typedRecord[K, V])
	r.record.typed = r
	if d.copiesKeys || d.copiesValues {
		r.item = new(cloneItem(item)) // The original belongs to Decode, and would keep its whole page in memory.
	}
	r.entry = d.decode(item)
	if d.copiesValues {
		r.entry.Value = *new(V)
	}
	return &r.record
}

// entryOf returns the entry of a record for a reader, who may modify it.
func (d *decoder[K, V]) entryOf(untyped *record) Entry[K, V] {
	r := untyped.typed.(*typedRecord[K, V])
	if r.item == nil {
		return r.entry
	}
	e := d.decode(cloneItem(*r.item))
	if r.entry.Err != nil { // A snapshot never changes, even if Decode would succeed now.
		return Entry[K, V]{Key: e.Key, ModRevision: e.ModRevision, Err: r.entry.Err}
	}
	return e
}

func (d *decoder[K, V]) decode(item model.Item) (e Entry[K, V]) {
	if !d.Concurrent {
		d.mu.Lock()
		defer d.mu.Unlock()
	}
	var err error
	fault.Catch(&err, func() (err error) {
		e.Key, e.Value, err = d.Decode(item)
		return err
	})
	e.ModRevision = item.ModRevision
	if err != nil {
		e.Value = *new(V)
		e.Err = keylog.Errorf("mirror: decoding key %.256q: %w", string(item.Key), err)
	}
	return e
}

func cloneItem(item model.Item) model.Item {
	item.Key = bytes.Clone(item.Key)
	item.Value = bytes.Clone(item.Value)
	return item
}

// isPlain reports whether nothing can be changed through a copy of a value of type t.
func isPlain(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Array:
		return isPlain(t.Elem())
	case reflect.Struct:
		shares := func(f reflect.StructField) bool { return !isPlain(f.Type) }
		return t.ConvertibleTo(reflect.TypeFor[time.Time]()) || !slices.ContainsFunc(slices.Collect(t.Fields()), shares)
	case reflect.Chan, reflect.Func, reflect.Interface, reflect.Map, reflect.Pointer, reflect.Slice, reflect.UnsafePointer:
		return false
	}
	return true
}
