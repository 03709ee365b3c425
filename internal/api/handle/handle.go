package handle

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// maxNameBytes is the length of the longest name of a group. A much longer one would not fit into a request.
const maxNameBytes = 255

// Handle is a store, wherever its replicas are. It is safe for concurrent use.
//
// Handles are not shared between callers, because only a request can tell that a store was dropped: an old handle must
// then fail, and a new one must find the store that has the name now.
type Handle struct {
	txscope.Routed
	*txscope.Lifetime
	registry *Registry
	name     string
	onDrop   func()
	// bound is the route of the store that the handle has reached first.
	bound atomic.Pointer[route]
}

var _ model.DB = (*Handle)(nil)

// likelyRoute returns the route that the next call tries first, or nil.
func (h *Handle) likelyRoute() *route {
	if r := h.bound.Load(); r != nil {
		return r
	}
	return h.registry.find(h.name)
}

// Identity implements txscope.Router.
func (h *Handle) Identity() any {
	if r := h.likelyRoute(); r != nil {
		return r
	}
	return h
}

// IsEmbedded implements txscope.Router.
func (h *Handle) IsEmbedded() bool {
	r := h.likelyRoute()
	return r != nil && r.replica.Load() != nil
}

// EntryLimit implements txscope.Local.
func (h *Handle) EntryLimit() int {
	var store model.DB
	if r := h.likelyRoute(); r != nil {
		if replica := r.replica.Load(); replica != nil {
			store = replica.Store
		}
	}
	return txscope.EntryLimit(store)
}

// WhileOpen is kv.Store.WhileOpen. The handle of a client just calls do.
func (h *Handle) WhileOpen(ctx context.Context, do func(context.Context) error) error {
	if h.registry.host == nil {
		return do(ctx)
	}
	return h.registry.host.WhileOpen(ctx, do)
}

// call runs do with the handle's route.
func call[T any](ctx context.Context, h *Handle, do func(*route) (T, error)) (result T, err error) {
	if r := h.bound.Load(); r != nil {
		result, err = do(r)
		err = h.registry.dropIfGone(r, err)
	} else {
		result, err = firstCall(ctx, h, do)
	}
	if h.onDrop != nil && errors.Is(err, model.ErrNoGroup) {
		h.onDrop()
	}
	return result, err
}

// firstCall binds a handle if do reaches a store.
func firstCall[T any](ctx context.Context, h *Handle, do func(*route) (T, error)) (none T, _ error) {
	if h.name == "" || len(h.name) > maxNameBytes {
		return none, noStore(h.name)
	}
	var gone uint64
	for attempt := 0; ; attempt++ {
		if h.bound.Load() != nil { // Another call has chosen the store meanwhile.
			return call(ctx, h, do)
		}
		r, held, err := h.registry.acquire(h.name, gone)
		if err != nil {
			return none, err
		}
		result, err := do(r)
		reached := answered(err) || refusedByState(err) || errors.Is(err, once.ErrUncertain)
		if reached && r.id.Load() != 0 {
			h.bound.CompareAndSwap(nil, r)
		}
		if held {
			h.registry.release(r)
		}
		if held && ctx.Err() == nil { // After a timeout, the route may still be opening a session.
			h.registry.dropIfUnused(r)
		}
		err = h.registry.dropIfGone(r, err)
		if reached || r.dropped.Load() == nil || h.bound.Load() == r {
			return result, forNewHandle(err)
		}
		// The route was that of an earlier store, and the name may have a new one.
		gone = max(gone, r.id.Load())
		if stopped := once.Pause(ctx, attempt); stopped != nil {
			return none, stopped
		}
	}
}

// forNewHandle returns the error of a handle's first call. A write that a drop has interrupted can't be sent to the
// next store of the name, which may be a copy that has it. But that store may exist, so the error must not deny it.
func forNewHandle(err error) error {
	if fault.Is(err, once.ErrUncertain) && fault.Is(err, model.ErrNoGroup) {
		return fmt.Errorf("%w: its store was dropped or replaced meanwhile", once.ErrUncertain)
	}
	return err
}

// refusedByState reports whether an error tells the caller about a store's history or leases.
func refusedByState(err error) bool {
	_, offset := errors.AsType[*model.OffsetError](err)
	_, revision := errors.AsType[*model.RevisionError](err)
	return offset || revision || errors.Is(err, model.ErrLeaseNotFound)
}

// Bind implements txscope.Router.
func (h *Handle) Bind(ctx context.Context, level model.ReadLevel) (id uint64, err error) {
	if h.bound.Load() == nil {
		_, err = h.Range(ctx, paging.NoKeys(level))
	}
	if r := h.bound.Load(); r != nil {
		return r.id.Load(), nil
	}
	return 0, err
}

// OnPresentStore implements txscope.Router.
func (h *Handle) OnPresentStore(do func(model.DB) error) error {
	for h.bound.Load() == nil {
		trial := h.registry.Handle(h.name, h.onDrop)
		err := do(trial)
		r := trial.bound.Load()
		wasGone := r != nil && r.dropped.Load() != nil && fault.Is(err, model.ErrNoGroup)
		if !wasGone || fault.Is(err, once.ErrUncertain) {
			h.bound.CompareAndSwap(nil, r)
			return forNewHandle(err)
		}
	}
	return do(h)
}

// dropIfGone frees a route if its store is gone, and returns the error of a call that has ended with err.
func (reg *Registry) dropIfGone(r *route, err error) error {
	if err == nil || r.dropped.Load() == nil {
		return err
	}
	reg.drop(r)
	if errors.Is(err, once.ErrUncertain) {
		return err
	}
	return r.ended() // A session would only say that it is closed.
}
