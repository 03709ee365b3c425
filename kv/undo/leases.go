package undo

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// maxCachedLeases limits the memory of plan.alive and writer.granted.
	maxCachedLeases = 1 << 20
	// parallelGrants lets grants share a flush, since each row may have had a lease of its own.
	parallelGrants = 32
)

// successorOf returns the ID of the lease that replaces one which has ended before its deadline. The old ID stays
// unused, because its holder may have been a session, and has been told that it is over. The new one follows from it,
// so that a repeated undo finds its own work.
func successorOf(id model.LeaseID) model.LeaseID {
	sum := sha256.Sum256(leaseKey(id))
	return model.LeaseID(binary.BigEndian.Uint64(sum[:])>>1 | 1) // etcd's clients need a positive int64.
}

// chooseLease gives e.Past the lease that it is to have. It returns an action if the key can't be restored.
func (p *plan) chooseLease(ctx context.Context, e *edit) (skip Action, err error) {
	id := e.Past.Lease
	if id == 0 {
		return "", nil
	}
	if e.Current != nil && e.Current.Lease == successorOf(id) {
		e.Past.Lease = e.Current.Lease
		return "", nil
	}
	// A table revokes a row's lease just after the delete, which may be between now and the write.
	if e.Deadline, err = p.deadlineInTable(ctx, e.Key, id); err != nil {
		return "", err
	}
	if alive, err := p.isAlive(ctx, id); alive || err != nil {
		return "", err
	}
	known := true
	if e.Deadline.IsZero() && !consumerkeys.Has(e.Key) { // A worker's lease says that it runs, which it doesn't.
		if e.Deadline, known, err = p.deadlineOfRevoked(ctx, e.Key, id); err != nil {
			return "", err
		}
	}
	switch {
	case e.takeSuccessor():
	case p.opts.DetachEnded:
		e.Past.Lease = 0
	case known:
		return SkipLeaseEnded, nil
	default:
		return SkipDeadlineUnknown, nil
	}
	return "", nil
}

// takeSuccessor replaces a lease that has ended, unless that was done before or its deadline has passed.
func (e *edit) takeSuccessor() bool {
	if e.Grants || !e.Deadline.After(time.Now()) {
		return false
	}
	e.Grants = true
	e.Past.Lease = successorOf(e.Past.Lease)
	return true
}

// deadlineOfRevoked returns when a key would have expired if its lease had not been revoked. It returns zero for a
// key that would be gone anyway.
func (p *plan) deadlineOfRevoked(ctx context.Context, key []byte, id model.LeaseID) (_ time.Time, known bool, _ error) {
	if err := p.needTrace(ctx); err != nil {
		return time.Time{}, false, err
	}
	removed, err := p.trace.notes.removal(key)
	if err != nil {
		return time.Time{}, false, err
	}
	revoked, err := p.trace.notes.revocation(id)
	switch {
	case err != nil:
		return time.Time{}, false, err
	case revoked.deadline.IsZero() && p.foreign != 0: // The lease may have been alive when its store ended.
		return time.Time{}, removed.head == 0 && !removed.at.IsZero(), nil
	case revoked.deadline.IsZero() && removed.revision != 0: // A history does not tell an expiry from a revocation.
		return time.Time{}, !removed.at.IsZero() || removed.revision > p.trace.lastEntry, nil
	case revoked.deadline.IsZero():
		return time.Time{}, !p.trace.gap, nil
	case p.opts.Overwrite, revoked.revision == removed.revision:
		return revoked.deadline, true, nil
	default: // The key was deleted first. The revocation would have removed it, and is not being undone.
		return time.Time{}, true, nil
	}
}

// deadlineInTable returns the latest deadline of the rows that had a lease in the table of key, or zero.
func (p *plan) deadlineInTable(ctx context.Context, key []byte, id model.LeaseID) (time.Time, error) {
	t, err := p.tableOf(ctx, key)
	if t == nil || err != nil {
		return time.Time{}, err
	}
	if t.deadlines == nil {
		t.deadlines = map[model.LeaseID]time.Time{}
		due := newCursor(p.past, spanOf([]byte(t.name+"/due/")), p.result.Revision)
		for item, err := range due.all(ctx) {
			if isDenied(err) {
				break
			} else if err != nil {
				return time.Time{}, err
			}
			if deadline := parseDeadline(item); deadline.After(t.deadlines[item.Lease]) {
				t.deadlines[item.Lease] = deadline
			}
		}
	}
	return t.deadlines[id], nil
}

// parseDeadline returns the time in a table's key under due/, or zero.
func parseDeadline(due *model.Item) time.Time {
	micros, err := strconv.ParseInt(string(due.Value), 10, 64)
	if err != nil {
		return time.Time{}
	}
	return time.UnixMicro(micros)
}

// isAlive reports whether a key can be written with a lease.
func (p *plan) isAlive(ctx context.Context, id model.LeaseID) (bool, error) {
	if alive, known := p.alive[id]; known {
		return alive, nil
	}
	_, err := p.cluster.LeaseStatus(ctx, id)
	if err != nil && !errors.Is(err, model.ErrLeaseNotFound) {
		return false, fmt.Errorf("undo: looking up the lease %d: %w", id, err)
	}
	if len(p.alive) == maxCachedLeases {
		clear(p.alive)
	}
	p.alive[id] = err == nil
	return err == nil, nil
}

// grant creates the leases that edits need. One whose deadline has passed meanwhile stays missing. If the undo stops
// before it has used a lease, that expires by itself.
func (w *writer) grant(ctx context.Context, edits []*edit) error {
	if len(w.granted) >= maxCachedLeases {
		clear(w.granted)
	}
	var needed []*edit
	for _, e := range edits {
		if e.Grants && !w.granted[e.Past.Lease] && e.Deadline.After(time.Now()) {
			w.granted[e.Past.Lease] = true
			needed = append(needed, e)
		}
	}
	// An administrator's lease would be closed to the program that uses the keys. One without an owner is open to it.
	ctx = session.WithGrant(ctx, session.Grant{HasOwner: true})
	for group := range slices.Chunk(needed, parallelGrants) {
		errs := make([]error, len(group))
		var grants sync.WaitGroup
		for i, e := range group {
			grant := func() error {
				ttl := min(max(time.Until(e.Deadline), kvlimit.MinLeaseTTL), model.MaxLeaseTTL)
				return w.db.GrantID(ctx, e.Past.Lease, ttl)
			}
			grants.Go(func() { fault.Catch(&errs[i], func() error { return once.RetryUncertain(ctx, grant) }) })
		}
		grants.Wait()
		for _, err := range errs {
			if err != nil && !errors.Is(err, model.ErrLeaseExists) {
				return fmt.Errorf("granting a lease for keys with a TTL: %w", err)
			}
		}
	}
	return nil
}
