package kvmachine

import (
	"errors"
	"unsafe"

	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// GetLeading serves a Read of keys from one view. It charges no memory, so it is not for a port's request.
// Errors as Range's.
func GetLeading(m *Machine, r *txscope.Read, revision model.Revision) error {
	view, err := m.view(revision)
	if err != nil {
		return err
	}
	defer m.open.RUnlock()
	r.Reset()
	r.Result.Revision = model.Revision(view.Revision())
	left := txscope.MaxReadBytes
	err = getEach(view, r.Keys, func(item statemachine.Item) bool {
		var owned model.Item
		if item.Key != nil {
			size := len(item.Key) + len(item.Value)
			owned = copyItem(r.Bytes(size), item)
			left -= size
		}
		r.Result.Items = append(r.Result.Items, owned)
		return left > 0
	})
	return errors.Join(err, view.Close())
}

// batchingView is a view that reads many keys faster than by Get, as those of both built-in engines do.
type batchingView interface {
	GetEach(keys [][]byte, fn func(statemachine.Item) bool) error
}

// getEach calls fn with the item of each key, until fn returns false. That of a missing key is zero.
// An item is valid only during the call.
func getEach(view statemachine.View, keys [][]byte, fn func(statemachine.Item) bool) error {
	if view, ok := view.(batchingView); ok {
		return view.GetEach(keys, fn)
	}
	for _, key := range keys {
		item, found, err := view.Get(key)
		if !found {
			item = statemachine.Item{}
		}
		if err != nil || !fn(item) {
			return err
		}
	}
	return nil
}

// mayHold reports whether a write to buf, up to its capacity, can change key.
func mayHold(buf, key []byte) bool {
	bufStart := uintptr(unsafe.Pointer(unsafe.SliceData(buf)))
	keyStart := uintptr(unsafe.Pointer(unsafe.SliceData(key)))
	return keyStart < bufStart+uintptr(cap(buf)) && bufStart < keyStart+uintptr(len(key))
}
