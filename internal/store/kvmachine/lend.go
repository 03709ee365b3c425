package kvmachine

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// machineCount numbers the machines of this process. An address would not do, since a later machine may get it.
var machineCount atomic.Uint64

// errNotCached ends a borrower's attempt to read from the engine's cache alone.
var errNotCached = errors.New("kvmachine: the read needs a view")

// lentView implements txscope.View.
type lentView struct {
	machine *Machine
	// Either view or cache is set. With cache, the first read replaces a revision of model.Latest, and sets pinned.
	view     statemachine.View
	cache    cachingEngine
	revision model.Revision
	pinned   bool

	// fn is the borrower's callback, and item its argument. pass is passOn, which would otherwise be allocated.
	fn   func(*model.Item) bool
	item model.Item
	pass func(statemachine.Item) bool
	// buffer is for the engine's copy of an item. It holds a usual row or catalog.
	buffer [4 << 10]byte
}

var idleViews = sync.Pool{New: func() any {
	v := new(lentView)
	v.pass = v.passOn
	return v
}}

// Lend serves a loan at a revision. It charges no memory, so it is not for a port's request. Errors as Range's.
func Lend(m *Machine, loan *txscope.Loan, revision model.Revision) (err error) {
	v := idleViews.Get().(*lentView)
	defer v.release()
	v.machine = m
	if cache, ok := m.engine.(cachingEngine); ok && loan.FewKeys {
		v.cache = cache
		v.revision = revision
		if err := loan.Borrower.ReadView(v); err == nil && v.pinned {
			loan.Result.Revision = v.revision
			return nil
		}
		v.cache = nil
	}
	view, err := m.view(revision)
	if err != nil {
		return err
	}
	defer m.open.RUnlock()
	defer func() { err = errors.Join(err, view.Close()) }()
	if view, ok := view.(bufferedView); ok {
		view.UseBuffer(v.buffer[:0])
	}
	v.view = view
	loan.Result.Revision = model.Revision(view.Revision())
	return loan.Borrower.ReadView(v)
}

// bufferedView is a view that copies items, and can do so without an allocation.
type bufferedView interface{ UseBuffer([]byte) }

func (v *lentView) release() {
	v.machine = nil
	v.view = nil
	v.cache = nil
	v.pinned = false
	v.fn = nil
	v.item = model.Item{}
	idleViews.Put(v)
}

func (v *lentView) passOn(item statemachine.Item) bool {
	v.item.Key = item.Key
	v.item.Value = item.Value
	v.item.CreateRevision = model.Revision(item.Create)
	v.item.ModRevision = model.Revision(item.Mod)
	v.item.Version = item.Version
	v.item.Lease = model.LeaseID(item.Lease)
	return v.fn(&v.item)
}

// Machine implements txscope.View.
func (v *lentView) Machine() uint64 { return v.machine.number }

// Range implements txscope.View.
func (v *lentView) Range(from, to []byte, reverse bool, fn func(*model.Item) bool) error {
	switch {
	case v.view == nil:
		return errNotCached
	case isEmpty(from, to):
		return nil
	}
	v.fn = fn
	return v.view.Range(statemachine.RangeOptions{From: from, To: to, Reverse: reverse}, v.pass)
}

// batchingView is a view that reads many keys faster than by Get, as those of both built-in engines do.
type batchingView interface {
	GetEach(keys [][]byte, fn func(statemachine.Item) bool) error
}

// GetEach implements txscope.View.
func (v *lentView) GetEach(keys [][]byte, fn func(*model.Item) bool) error {
	v.fn = fn
	if view, ok := v.view.(batchingView); ok {
		return view.GetEach(keys, v.pass)
	}
	for _, key := range keys {
		item, found, err := v.get(key)
		if !found {
			item = statemachine.Item{}
		}
		if err != nil || !v.passOn(item) {
			return err
		}
	}
	return nil
}

func (v *lentView) get(key []byte) (_ statemachine.Item, found bool, _ error) {
	if v.view != nil {
		return v.view.Get(key)
	}
	// The cache has the latest items. Commits may come between two reads, so each must also hold for the first revision.
	item, at, _, ok := v.cache.GetCached(v.buffer[:0], key)
	if !ok || !v.machine.latestAnswers(item, at, v.revision) || at == 0 { // Revision 0 would mean the latest again.
		return item, false, errNotCached
	}
	if v.revision == model.Latest {
		v.revision = model.Revision(at)
	}
	v.pinned = true
	return item, item.Mod != 0, nil
}
