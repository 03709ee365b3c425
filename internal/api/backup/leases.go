package backup

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/lockqueue"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// leaseTTLs has the TTL of each lease that a key of a backup is attached to.
type leaseTTLs = map[model.LeaseID]time.Duration

// writeLeases writes the member "leases" and the comma after it. used has the leases of the keys
// that were written. A lease that has ended since its keys were read gets the minimum TTL.
func writeLeases(w *bufio.Writer, used leaseTTLs, live []model.LeaseStatus) {
	owners := map[model.LeaseID]string{}
	for _, l := range live {
		if _, ok := used[l.ID]; ok {
			used[l.ID] = l.TTL
			owners[l.ID] = l.Owner
		}
	}
	before := "\"leases\": [\n"
	for _, id := range slices.Sorted(maps.Keys(used)) {
		fmt.Fprintf(w, "%s{\"id\":\"%d\",\"ttl_ms\":%d", before, id, max(used[id], kvlimit.MinLeaseTTL).Milliseconds())
		if owners[id] != "" {
			quoted, _ := json.Marshal(owners[id]) // A string can't fail.
			fmt.Fprintf(text.ASCIIWriter{To: w}, `,"owner":%s`, quoted)
		}
		fmt.Fprintln(w, "}")
		before = ","
	}
	fmt.Fprint(w, "], ")
}

// readLeases reads what writeLeases wrote.
func (e *parsedExtras) readLeases(j *text.JSON) error {
	e.leases = leaseTTLs{}
	e.owners = map[model.LeaseID]string{}
	return j.Elements(func() error {
		f := fields{texts: map[string]string{}, lists: map[string][]string{}}
		if err := f.read(j); err != nil {
			return err
		}
		id := model.LeaseID(f.number("id", 64))
		ttl := time.Duration(min(f.number("ttl_ms", 64), uint64(model.MaxLeaseTTL.Milliseconds())+1)) * time.Millisecond
		if err := cmp.Or(f.err, session.ValidateLease(id), session.ValidateTTL(ttl)); err != nil {
			return j.Fault("leases: %w", err)
		}
		owner := f.texts["owner"]
		if len(owner) > kvlimit.MaxAccessNameBytes {
			return j.Fault("leases: owner: expected at most %d bytes, found %d", kvlimit.MaxAccessNameBytes, len(owner))
		}
		e.leases[id] = ttl
		e.owners[id] = owner
		return nil
	})
}

// takeNumber reads an integer. It may be in quotes, as lease IDs are: many programs round JSON
// numbers above 2^53. Unless strict is set, any other value counts as 0, because releases without
// checksums ignored these members, and other programs may have written anything there.
func takeNumber(j *text.JSON, name string, strict bool) (uint64, error) {
	var word string
	kind, err := j.Kind()
	switch {
	case err != nil:
	case kind == text.String:
		var b []byte
		b, err = j.Text()
		word = string(b)
	case kind == text.Number || strict:
		word, err = takeWord(j, name, text.Number)
	default:
		err = j.Skip()
	}
	if err != nil {
		return 0, err
	}
	if n, err := strconv.ParseUint(word, 10, 64); err == nil {
		return n, nil
	}
	if strict {
		return 0, j.Fault("%s: expected a whole number, found %.40q", name, word)
	}
	return 0, nil
}

// maxWaiterBytes limits the memory for waiters. Further ones are restored in the order of their keys.
const maxWaiterBytes = 64 << 20

// waiters holds back the keys of locks and elections during a restore. Their create revisions
// decide who is the holder, so they have to be written in that order.
type waiters struct {
	queues map[lockqueue.Queue][]readItem
	bytes  int
}

// take keeps an item if it is a waiter, and reports whether it did.
func (w *waiters) take(item *readItem) bool {
	if item.lease == 0 || w.bytes > maxWaiterBytes {
		return false
	}
	queue, ok := item.queue()
	if ok {
		if w.queues == nil {
			w.queues = map[lockqueue.Queue][]readItem{}
		}
		w.queues[queue] = append(w.queues[queue], *item)
		w.bytes += item.size() + 4*kvlimit.ItemOverheadBytes
	}
	return ok
}

// putWaiters writes the first waiter of every queue, then the second ones, and so on.
func (r *restore) putWaiters(ctx context.Context, w *waiters) error {
	queues := slices.Collect(maps.Values(w.queues))
	for _, q := range queues {
		slices.SortStableFunc(q, func(a, b readItem) int { return cmp.Compare(a.created, b.created) })
	}
	for place := 0; len(queues) > 0; place++ {
		for _, q := range queues {
			if err := r.add(ctx, &q[place]); err != nil {
				return err
			}
		}
		if err := r.flush(ctx); err != nil {
			return err
		}
		for _, q := range queues {
			if err := r.keepResumed(ctx, &q[place]); err != nil {
				return err
			}
		}
		queues = slices.DeleteFunc(queues, func(q []readItem) bool { return len(q) == place+1 })
	}
	return nil
}

// keepResumed writes a waiter again if it counts only from its second version on. That is the key of
// a leader whose election another session has resumed.
func (r *restore) keepResumed(ctx context.Context, item *readItem) error {
	restored := *item
	restored.version = 1
	if _, counts := restored.queue(); counts || !r.keeper.Has(item.lease) || r.omitsConsumerKey(item) {
		return nil
	}
	again := model.If(model.Value(item.key).Equals(item.value)).
		Then(model.PutWith(item.key, item.value, model.PutOptions{Lease: item.lease}))
	return r.step(ctx, func(ctx context.Context) error {
		return once.RetryUncertain(ctx, func() error {
			_, err := r.store.Txn(ctx, again)
			return err
		})
	})
}

// omitsLock reports whether an item belongs to a lock or an election, and would never expire.
func (r *restore) omitsLock(item *readItem) bool {
	if item.lease == 0 || r.keeper.Has(item.lease) {
		return false
	}
	_, waiter := item.queue()
	return waiter || lockqueue.IsMarker(item.key)
}

// reviver grants the leases of a backup.
type reviver struct {
	Store
	owners  map[model.LeaseID]string
	refused func(error) bool
}

// GrantID creates a lease for its original owner. The lease may have been a session, whose results are
// not in the backup. So GrantID acknowledges all of its writes, and the store refuses their retries. A
// lease that the store still has, with keys, keeps its results.
func (v reviver) GrantID(ctx context.Context, id model.LeaseID, ttl time.Duration) error {
	owned := session.WithGrant(ctx,
		session.Grant{Owner: session.Owner{User: v.owners[id]}, HasOwner: true, Revival: true})
	err := once.RetryUncertain(ctx, func() error { return v.Store.GrantID(owned, id, ttl) })
	switch {
	case errors.Is(err, model.ErrLeaseExists):
		return cmp.Or(v.endWritesIfEmpty(ctx, id), model.ErrLeaseExists)
	case err != nil:
		return err
	}
	return v.endWrites(ctx, id)
}

// endWritesIfEmpty completes the grant of an interrupted attempt or restore. Such a lease has no keys yet.
func (v reviver) endWritesIfEmpty(ctx context.Context, id model.LeaseID) error {
	lease, err := v.LeaseStatus(ctx, id)
	if err == nil && len(lease.Keys) == 0 {
		err = v.endWrites(ctx, id)
	}
	if err == nil || errors.Is(err, model.ErrLeaseNotFound) || errors.Is(err, model.ErrTooLarge) || v.refused(err) {
		return nil // The keeper deals with a lease that has ended or is another user's.
	}
	return err
}

// endWrites acknowledges all writes of a session, for a store whose entry format has no revivals.
func (v reviver) endWrites(ctx context.Context, id model.LeaseID) error {
	last := session.With(ctx,
		session.Write{ID: uint64(id), Sequence: session.LastSequence, Acknowledged: session.LastSequence})
	err := once.RetryUncertain(ctx, func() error {
		_, err := v.KeepAliveAll(last, id)
		return err
	})
	if errors.Is(err, model.ErrSessionEnded) {
		return session.LeaseNotFound(id) // The keeper grants it again.
	}
	return err
}

// withLeases grants leases, and renews them while put runs. Afterwards each has its full TTL.
func (r *restore) withLeases(ctx context.Context, ttls leaseTTLs, put func(context.Context) error) error {
	if len(ttls) == 0 {
		return put(ctx)
	}
	working, stop := context.WithCancelCause(ctx)
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		stop(r.keeper.Run(working))
	}()
	err := r.keeper.GrantAll(working, ttls)
	if err != nil && r.opts.Refused(err) {
		r.result.LeasesRefused, err = err, nil
	}
	if err == nil {
		err = put(working)
	}
	if err != nil && ctx.Err() == nil {
		err = cmp.Or(context.Cause(working), err)
	}
	stop(nil)
	<-stopped
	r.result.Leases = len(r.keeper.IDs())
	if err != nil {
		return err
	}
	return r.step(ctx, func(ctx context.Context) error {
		return once.RetryUncertain(ctx, func() error { return r.keeper.RenewAll(ctx) })
	})
}
