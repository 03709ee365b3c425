package server

import (
	"cmp"
	"context"
	"errors"
	"runtime"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// watch starts a watch, which is then served whenever it has events.
func (h handler) watch(
	ctx context.Context, r *service.Request, allowed service.Group, call *rpc.Call, args *rpc.WatchArgs,
) error {
	if args.Revision == 0 {
		return rpc.BadRequest("revision", "expected 1 or more, found 0; any read returns the newest revision")
	}
	opts := kv.WatchOptions{
		From: args.From, To: args.To, Revision: kv.Revision(args.Revision), Previous: args.Previous, Progress: true,
	}
	if err := kvop.ValidateWatch(opts); err != nil {
		return err
	}
	g, err := h.stateOf(allowed)
	if err != nil {
		return err
	}
	release, err := h.svc.OpenWatch(r.Who)
	if err != nil {
		return err
	}
	w := &remoteWatch{all: &h.watches, group: g, ctx: ctx, call: call, permission: h.streamPermission(r, call),
		wantsProgress: args.Progress, sentRevision: opts.Revision - 1, release: release}
	w.hold = r.Hold
	w.changes = chargedWatcher{kvmachine.NewWatcher(bridge.Group(w.group.Group.Group), opts, w.wake), w.hold}
	h.watches.add(w)
	call.Keep(w.wake)
	w.wake()
	return nil
}

// watches holds the watches of all clients. An idle watch costs only memory. Those with work to do
// wait in a queue, which a few goroutines serve until it is empty.
type watches struct {
	// translate converts an error for the client protocol.
	translate func(error) *rpc.Error
	// running tracks the goroutines.
	running sync.WaitGroup

	mu      sync.Mutex
	all     map[*remoteWatch]struct{}
	queue   []*remoteWatch
	workers int
}

// remoteWatch is a client's watch. Except for the fields that all.mu guards, it belongs to the
// goroutine that is serving it.
type remoteWatch struct {
	all     *watches
	group   *served
	ctx     context.Context
	call    watchCall
	changes watchChanges
	// hold has the memory of the batch that is being sent.
	hold *budget.Hold
	// permission detects revoked rights.
	permission *rights.Stream
	// release, if not nil, returns the watch to its user's quota.
	release func()
	// rest holds the unsent events of a batch that ends at revision.
	rest     []model.Event
	revision kv.Revision
	// wantsProgress is set if the client wants regular progress reports, not just those needed to resume.
	wantsProgress bool

	// The remaining fields are guarded by all.mu. woken is set if the watch was woken while it was
	// being served.
	state watchState
	woken bool
	// sentRevision is the revision up to which the client has all events. report is set if a progress
	// report is due. behindErr, if not nil, is why the client has to move to another node.
	sentRevision kv.Revision
	report       bool
	behindErr    error
}

// watchCall is the part of *rpc.Call that a watch uses.
type watchCall interface {
	ContextErr() error
	Wanted() bool
	Offer(part rpc.Message) (sent bool, err error)
	Send(ctx context.Context, part rpc.Message) error
	End(err error)
}

// watchChanges is the part of *kvmachine.Watcher that a watch uses.
type watchChanges interface {
	Next() (kv.WatchBatch, bool, error)
	Report()
	Close()
}

// chargedWatcher reads changes within the memory budget. Only a few watches are served at a time,
// which limits the memory that is in use before it is charged.
type chargedWatcher struct {
	*kvmachine.Watcher
	hold *budget.Hold
}

// errNoMemory means that the next batch has to wait for memory.
var errNoMemory = errors.New("no memory for the next batch")

// Next implements watchChanges.
func (w chargedWatcher) Next() (kv.WatchBatch, bool, error) {
	batch, ok, short, err := kvmachine.NextCharged(w.Watcher, w.hold)
	if short {
		err = errNoMemory
	}
	return batch, ok, err
}

type watchState uint8

const (
	watchIdle watchState = iota
	watchQueued
	watchServed
	watchEnded
)

func (a *watches) add(w *remoteWatch) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.all == nil {
		a.all = map[*remoteWatch]struct{}{}
	}
	a.all[w] = struct{}{}
}

// wake queues the watch to be served. It does not block.
func (w *remoteWatch) wake() {
	w.all.mu.Lock()
	defer w.all.mu.Unlock()
	w.all.enqueue(w)
}

// enqueue is wake with the lock held. REQUIRES: mu.
func (a *watches) enqueue(w *remoteWatch) {
	switch w.state {
	case watchServed:
		w.woken = true
	case watchIdle:
		w.state = watchQueued
		a.queue = append(a.queue, w)
		if a.workers < runtime.GOMAXPROCS(0) {
			a.workers++
			a.running.Go(a.work)
		}
	}
}

// work serves watches until none is queued.
func (a *watches) work() {
	for {
		a.mu.Lock()
		if len(a.queue) == 0 {
			a.queue = nil
			a.workers--
			a.mu.Unlock()
			return
		}
		w := a.queue[0]
		a.queue[0], a.queue = nil, a.queue[1:]
		w.state, w.woken = watchServed, false
		if w.report {
			w.changes.Report()
			w.report = false
		}
		cut := w.behindErr
		a.mu.Unlock()
		w.sendNext(cut)
	}
}

// sendNext sends the next part, if there is one and the client wants it.
func (w *remoteWatch) sendNext(cut error) {
	if err := cmp.Or(w.call.ContextErr(), w.permission.Check()); err != nil {
		cut = err
	}
	if cut != nil || !w.call.Wanted() {
		w.done(false, cut)
		return
	}
	var part *rpc.WatchPart
	err := w.permission.Read(func() (err error) {
		part, err = w.next()
		return err
	})
	if errors.Is(err, errNoMemory) {
		w.all.running.Go(func() { w.endTurn(true, w.hold.Await(w.ctx)) }) // don't block other watches
		return
	}
	if part == nil || err != nil {
		w.done(false, err)
		return
	}
	sent, err := w.call.Offer(part)
	if sent || err != nil {
		w.done(true, err)
		return
	}
	// The client reads slowly, so don't block other watches.
	w.all.running.Go(func() { w.done(true, w.call.Send(w.ctx, part)) })
}

// partBytes is the approximate size of a part.
const partBytes = 1 << 20

// next returns the next part, or nil if there is none.
func (w *remoteWatch) next() (*rpc.WatchPart, error) {
	resumed := len(w.rest) > 0
	if !resumed {
		batch, ok, err := w.changes.Next()
		if !ok || err != nil {
			return nil, err
		}
		w.rest, w.revision = batch.Events, batch.Revision
	}
	n, bytes := 0, 0
	for n < len(w.rest) && (n == 0 || bytes < partBytes) {
		bytes += eventBytes(&w.rest[n])
		n++
	}
	part := &rpc.WatchPart{Events: make([]rpc.Event, n)}
	for i := range part.Events {
		part.Events[i] = eventOf(&w.rest[i])
	}
	if w.rest = w.rest[n:]; len(w.rest) == 0 {
		w.rest, part.Revision = nil, uint64(w.revision)
		if resumed && w.hold != nil {
			w.hold.EndTransfer()
		}
	}
	return part, nil
}

func eventBytes(e *model.Event) int {
	n := kvlimit.ItemOverheadBytes + len(e.Item.Key) + len(e.Item.Value)
	if e.Previous != nil {
		n += kvlimit.ItemOverheadBytes + len(e.Previous.Key) + len(e.Previous.Value)
	}
	return n
}

func eventOf(e *model.Event) rpc.Event {
	return rpc.Event{Item: rpc.Item(e.Item), Deleted: e.Deleted, Previous: (*rpc.Item)(e.Previous)}
}

// done ends a turn, and returns the batch's memory once all of it is sent.
func (w *remoteWatch) done(more bool, err error) {
	switch {
	case w.rest == nil:
		w.hold.Drop()
	case more && w.hold != nil:
		w.hold.BeginTransfer() // the rest waits until the client wants it
	}
	w.endTurn(more, err)
}

// endTurn queues the watch again if it may have more events, or ends it if there is an error.
func (w *remoteWatch) endTurn(more bool, err error) {
	if err != nil {
		w.changes.Close()
		if w.release != nil {
			w.release()
		}
	}
	w.all.mu.Lock()
	if w.rest == nil {
		w.sentRevision = max(w.sentRevision, w.revision)
	}
	w.state = watchIdle
	if err != nil {
		w.state = watchEnded
		delete(w.all.all, w)
	} else if more || w.woken {
		w.all.enqueue(w)
	}
	w.all.mu.Unlock()
	if err != nil {
		w.call.End(w.all.translate(err))
	}
}

// monitorWatches ends the watches and waiting reads on replicas that don't keep up, so that their clients
// continue at another node. It also reports progress: otherwise a watch that has had no event for long
// could not continue elsewhere, as the history would begin after its revision.
func (s *Server) monitorWatches() {
	ticker := time.NewTicker(s.opts.QuietInterval)
	defer ticker.Stop()
	rightsTicker, rightsChanged := time.NewTicker(service.StreamInterval), s.svc.RightsChanged()
	defer rightsTicker.Stop()
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-rightsTicker.C:
			if rightsChanged() { // Each turn checks the permission.
				s.watches.wakeIf(func(*remoteWatch) bool { return true })
			}
			continue
		case <-ticker.C:
		}
		s.checkWaitingReads()
		cut := map[*served]error{}
		half := map[*served]kv.Revision{} // the middle of the history
		for _, g := range s.all() {
			if g.Group.Group == nil || g.Store == nil {
				continue
			}
			cut[g] = bridge.Group(g.Group.Group).KeepingUp()
			compacted, newest := kvmachine.Revisions(bridge.Group(g.Group.Group))
			half[g] = compacted + (newest-compacted)/2
		}
		s.watches.wakeIf(func(w *remoteWatch) bool {
			w.behindErr = cut[w.group]
			if s.group(w.group.Name) != w.group {
				w.behindErr = errReplicaGone
			}
			w.report = w.wantsProgress || w.sentRevision < half[w.group]
			return w.report || w.behindErr != nil
		})
	}
}

// endIf ends the watches of the groups for which gone returns true.
func (a *watches) endIf(gone func(*served) bool, reason error) {
	a.wakeIf(func(w *remoteWatch) bool {
		if gone(w.group) {
			w.behindErr = reason
		}
		return w.behindErr != nil
	})
}

// wakeIf queues the watches for which due returns true.
func (a *watches) wakeIf(due func(*remoteWatch) bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for w := range a.all {
		if due(w) {
			a.enqueue(w)
		}
	}
}
