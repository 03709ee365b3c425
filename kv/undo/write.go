package undo

import (
	"context"
	"errors"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/base/outcome"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A transaction has up to txnKeys keys and txnBytes bytes, unless a single key is larger.
const (
	txnKeys  = 4096
	txnBytes = 1 << 20
)

// stepKeys replaces txnKeys in an undo that does not fit into one transaction. That can't be atomic anyway, and
// other clients wait for each transaction.
const stepKeys = 512

// maxWaitingRows limits writer.waiting. Further rows are skipped.
const maxWaitingRows = 256

// writer makes the changes of a plan.
type writer struct {
	db     cluster
	tables *tablecatalog.Guard
	opts   *Options
	result Result
	// next are the queued changes, which fit into one transaction. keys and bytes are their size.
	next        []*edit
	keys, bytes int
	// shared has the index keys that they claim or delete. No two may have the same, since guards don't see them.
	shared map[string]bool
	// granted has the leases that the undo has created.
	granted map[model.LeaseID]bool
	// waiting are rows whose unique values another row has, which may be about to go back too.
	waiting []*edit
	// mayWait is set while rows may join them.
	mayWait bool
	// inSteps is set once the changes have exceeded one transaction.
	inSteps bool
	// tooLarge is the error of the first item that could not be written with a guard.
	tooLarge error
}

// apply first makes the changes that need no more space, so that a quota which held the past state
// is not exceeded on the way to it.
func (w *writer) apply(ctx context.Context, p *plan) error {
	var consumers, catalogs []*edit
	records := map[string][]*edit{}
	w.shared = map[string]bool{}
	w.granted = map[model.LeaseID]bool{}
	w.mayWait = w.opts.Overwrite
	if err := w.repair(ctx, p); err != nil {
		return err
	}
	for _, growing := range []bool{false, true} {
		err := p.each(func(c *edit) error {
			table, isRecord := tablecatalog.Classify(c.Key)
			switch {
			case c.grows() != growing, c.Repairs && c.Action.writes():
				return nil
			case !c.Action.writes():
				return w.report(c)
			case isRecord:
				records[table] = append(records[table], c)
				return nil
			case c.deletesMigratedTable():
				catalogs = append(catalogs, c)
				return nil
			case consumerkeys.IsRecord(c.Key):
				consumers = append(consumers, c)
				return nil
			}
			return w.add(ctx, c)
		})
		if err != nil {
			return err
		}
	}
	for _, c := range consumers {
		if err := w.add(ctx, c); err != nil {
			return err
		}
	}
	if err := w.flush(ctx); err != nil {
		return err
	}
	if err := w.retryWaiting(ctx); err != nil {
		return err
	}
	if err := w.moveMigrations(ctx, records); err != nil {
		return err
	}
	for _, c := range catalogs {
		if err := w.deleteCatalog(ctx, c); err != nil {
			return err
		}
	}
	if w.opts.Table != "" { // Only rows were compared, which proves nothing about marked indexes.
		return w.tooLarge
	}
	for _, prefix := range w.opts.disjointPrefixes() {
		if err := w.tables.Unmark(ctx, prefix); err != nil {
			return errors.Join(w.tooLarge, err)
		}
	}
	return w.tooLarge
}

// retryWaiting writes the rows that have waited for a unique value, for as long as any gets one.
func (w *writer) retryWaiting(ctx context.Context) error {
	for len(w.waiting) > 0 {
		rows := w.waiting
		w.waiting = nil
		for i := range rows {
			if err := w.write(ctx, rows[i:i+1]); err != nil {
				return err
			}
		}
		w.mayWait = len(w.waiting) < len(rows)
	}
	return nil
}

func (c *edit) grows() bool {
	return c.Past != nil && (c.Current == nil || len(c.Past.Value) > len(c.Current.Value))
}

// op returns the operation that makes the change, and the comparison that guards it.
func (c *Change) op() (model.Op, model.Compare) {
	var seen model.Revision
	if c.Current != nil {
		seen = c.Current.ModRevision
	}
	op := model.Delete(c.Key)
	if c.Past != nil {
		op = model.PutWith(c.Key, c.Past.Value, model.PutOptions{Lease: c.Past.Lease})
	}
	return op, model.ModRevision(c.Key).Equals(seen)
}

// txn returns the guards and the operations of an edit. The first of each is for its own key.
func (c *edit) txn() ([]model.Compare, []model.Op) {
	op, guard := c.op()
	ops := []model.Op{op}
	for _, item := range c.With {
		ops = append(ops, model.PutWith(item.Key, item.Value, model.PutOptions{Lease: c.Past.Lease}))
	}
	for _, key := range c.Without {
		ops = append(ops, model.Delete(key))
	}
	return append([]model.Compare{guard}, c.claims()...), ops
}

func (c *edit) keys() int { return 1 + len(c.With) + len(c.Without) }

// add queues a change, and first writes the earlier ones if their transaction is full.
func (w *writer) add(ctx context.Context, c *edit) error {
	size := 2 * len(c.Key)
	if c.Past != nil {
		size += len(c.Past.Value)
	}
	if c.Current != nil {
		size += len(c.Current.Value) / 16 // It is not sent, but stays in memory until it is reported.
	}
	for _, item := range c.With {
		size += len(item.Key) + len(item.Value)
	}
	shared := slices.Concat(c.Claims, c.Without)
	collides := false
	for _, key := range shared {
		size += 2 * len(key)
		collides = collides || w.shared[string(key)]
	}
	if w.keys+c.keys() > txnKeys || w.bytes+size > txnBytes || collides {
		w.inSteps = w.inSteps || len(w.next) > 0
		if err := w.flush(ctx); err != nil {
			return err
		}
	}
	for _, key := range shared {
		w.shared[string(key)] = true
	}
	w.next = append(w.next, c)
	w.keys += c.keys()
	w.bytes += size
	return nil
}

// flush writes the queued changes.
func (w *writer) flush(ctx context.Context) error {
	keys := txnKeys
	if w.inSteps {
		keys = stepKeys
	}
	for len(w.next) > 0 {
		n := 0
		for size := 0; n < len(w.next) && size < keys; n++ {
			size += w.next[n].keys()
		}
		if err := w.write(ctx, w.next[:n]); err != nil {
			return err
		}
		w.next = w.next[n:]
	}
	w.next, w.keys, w.bytes = nil, 0, 0
	clear(w.shared)
	return nil
}

// write makes changes in one transaction. If some of them can't be made, it halves them until it has
// found those.
func (w *writer) write(ctx context.Context, changes []*edit) error {
	if err := w.grant(ctx, changes); err != nil {
		return err
	}
	var guards []model.Compare
	var ops []model.Op
	for _, c := range changes {
		own, writes := c.txn()
		guards = append(guards, own...)
		ops = append(ops, writes...)
	}
	done, err := w.commit(ctx, guards, ops)
	divisible := (err == nil && !done) || errors.Is(err, model.ErrTooLarge) || errors.Is(err, model.ErrLeaseNotFound)
	switch half := len(changes) / 2; {
	case errors.Is(err, kv.ErrUncertain), err != nil && !divisible:
		return err
	case divisible && half > 0:
		if err := w.write(ctx, changes[:half]); err != nil {
			return err
		}
		return w.write(ctx, changes[half:])
	case errors.Is(err, model.ErrLeaseNotFound) && changes[0].takeSuccessor():
		return w.write(ctx, changes)
	case divisible:
		planned := changes[0].Action
		err := w.settle(ctx, changes[0], err)
		if errors.Is(err, model.ErrTooLarge) {
			w.omitTooLarge(changes[0], err)
			return nil
		}
		if err != nil {
			return err
		}
		if changes[0].Action == SkipDuplicate && w.mayWait && len(w.waiting) < maxWaitingRows {
			changes[0].Action = planned
			w.waiting = append(w.waiting, changes[0])
			return nil
		}
	}
	for _, c := range changes {
		if err := w.report(c); err != nil {
			return err
		}
	}
	return nil
}

// commit repeats a transaction until its outcome is known. Its guards fail if it was applied before.
func (w *writer) commit(ctx context.Context, guards []model.Compare, ops []model.Op) (succeeded bool, _ error) {
	ctx = outcome.Resending(ctx)
	err := once.RetryUncertain(ctx, func() (err error) {
		succeeded, err = w.tables.Txn(ctx, guards, ops)
		return err
	})
	return succeeded, err
}

// settle decides the outcome of a single change whose transaction has failed. refusal is nil if its
// guard did not hold.
func (w *writer) settle(ctx context.Context, c *edit, refusal error) error {
	if errors.Is(refusal, model.ErrLeaseNotFound) {
		if !w.opts.DetachEnded {
			c.Action = SkipLeaseEnded
			return nil
		}
		c.Past.Lease = 0
		guards, ops := c.txn()
		done, err := w.commit(ctx, guards, ops)
		if done || err != nil {
			return err
		}
	}
	if c.Past != nil && errors.Is(refusal, model.ErrTooLarge) {
		done, err := w.putLarge(ctx, c)
		if done || err != nil {
			return err
		}
	}
	var now *model.Item
	if item, err := w.db.Get(ctx, c.Key); err == nil {
		now = &item
	} else if !errors.Is(err, model.ErrNotFound) {
		return err
	}
	switch {
	case same(now, c.Past): // An attempt with an unknown outcome has made the change.
	case len(c.Claims) > 0 && same(now, c.Current):
		c.Action = SkipDuplicate
	default:
		c.Action = SkipConflict
	}
	return nil
}

func (w *writer) report(c *edit) error {
	w.result.Keys[c.Action]++
	if c.Lost || c.Action == SkipDuplicate || c.Action == SkipDeadlineUnknown {
		w.result.Lost++
	}
	if w.opts.OnChange == nil {
		return nil
	}
	return w.opts.OnChange(c.Change)
}
