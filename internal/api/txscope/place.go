package txscope

import (
	"bytes"
	"context"
	"reflect"
	"sync"
	"unsafe"
	"weak"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Instance identifies a pointer, a function, or a value that has been put into an interface. Equal instances are the
// same. Two closures, or two copies of a struct, may be alike and yet not be equal.
type Instance struct {
	typ  reflect.Type
	data unsafe.Pointer
}

// InstanceOf returns the instance of v, which keeps v in memory.
//
// The second word of an interface is the pointer or closure that it holds, or else the address of its immutable copy of
// a value. Package reflect shows only a closure's code, which closures with other variables share.
func InstanceOf(v any) Instance {
	return Instance{reflect.TypeOf(v), (*[2]unsafe.Pointer)(unsafe.Pointer(&v))[1]}
}

// Comparable returns v if == can compare it, and otherwise its instance.
func Comparable(v any) any {
	if reflect.ValueOf(v).Comparable() {
		return v
	}
	return InstanceOf(v)
}

// maxMemoEntries limits a Memo.
const maxMemoEntries = 1 << 14

// Memo has what a process remembers about the tables of one store and user. It is a field of a store, a client or a
// handle's route, and so is collected with that. The zero value is ready for use.
type Memo struct {
	mu      sync.Mutex
	entries map[any]any
}

// Remember returns the entry with a key, which it creates if necessary. create must not use the memo.
func Remember[T any](m *Memo, key any, create func() *T) *T {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.entries == nil {
		m.entries = map[any]any{}
	}
	if m.entries[key] == nil {
		MakeRoom(m.entries)
		m.entries[key] = create()
	}
	return m.entries[key].(*T)
}

// MakeRoom forgets a random entry of a map that is as large as a Memo may be.
func MakeRoom[K comparable, V any](entries map[K]V) {
	for key := range entries {
		if len(entries) < maxMemoEntries {
			return
		}
		delete(entries, key)
	}
}

// Place is where a DB keeps a key. DBs with equal places reach the same data as the same user.
type Place struct {
	// Store is the AddressOf a store, a client or a handle.
	Store weak.Pointer[byte]
	Key   string
}

type probeKey struct{}

// probe records where a read has arrived.
type probe struct {
	mu       sync.Mutex
	arrivals int
	place    Place
	memo     *Memo
}

// Locate returns the place of a key, and the memo of its store. A wrapper may change keys or choose among stores, so
// its fields don't tell those. Locate therefore sends it a read of an empty range at the key, which the store answers
// without a request. The results are zero unless the wrapper passes that read on, with ctx, exactly once.
func Locate(ctx context.Context, db model.DB, key string) (Place, *Memo) {
	var p probe
	empty := model.RangeOptions{From: []byte(key), To: []byte(key), Level: model.Local}
	_, _ = db.Range(context.WithValue(ctx, probeKey{}, &p), empty) // Only the arrival counts.
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.arrivals != 1 {
		return Place{}, nil
	}
	return p.place, p.memo
}

// AnswersLocate reports whether a range is the read of Locate, and then records its arrival at the memo's owner. That
// returns an empty result.
func (m *Memo) AnswersLocate(ctx context.Context, owner model.DB, opts *model.RangeOptions) bool {
	if len(opts.From) == 0 || !bytes.Equal(opts.From, opts.To) {
		return false
	}
	p, ok := ctx.Value(probeKey{}).(*probe)
	if !ok {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.arrivals++
	p.place = Place{weak.Make(AddressOf(owner)), string(opts.From)}
	p.memo = m
	return true
}
