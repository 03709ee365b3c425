package table

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// leaseForTTL returns the lease for a row that is being put with a TTL, and releases its previous one.
// keys is the number of keys that the put attaches to the lease.
func (t *core) leaseForTTL(tx *txn.Tx, storeKey []byte, ttl time.Duration, keys int) (model.LeaseID, error) {
	old, _, err := inTx{tx}.get(storeKey)
	if err != nil {
		return 0, err
	}
	ctx, db := inTx{tx}.store()
	pool := &t.stores.of(db).leases
	lease := pool.take(ctx, db, ttl, old.Lease, keys)
	if old.Lease != 0 && old.Lease != lease {
		if err := t.releaseLease(tx, t.rowKey(storeKey), lease); err != nil {
			return 0, err
		}
	}
	if lease != 0 {
		retryIfLost(tx, sharedLease{pool, lease})
		return lease, nil
	}
	lease, err = tx.Grant(ttl)
	tx.PutWith(join(t.ttls, t.rowKey(storeKey)), nil, model.PutOptions{Lease: lease})
	return lease, err
}

// releaseLease revokes a row's own lease after the commit, unless it is also the row's next lease. A
// marker key identifies such leases, because the others are shared or belong to the caller.
func (t *core) releaseLease(tx *txn.Tx, rowKey []byte, next model.LeaseID) error {
	key := join(t.ttls, rowKey)
	marker, found, err := inTx{tx}.get(key)
	if next != 0 && marker.Lease == next {
		return nil
	}
	if found {
		tx.Delete(key)
		tx.Delete(join(t.deadlines, rowKey))
	}
	if marker.Lease != 0 { // Keys from a backup may have lost their leases.
		tx.Revoke(marker.Lease)
	}
	return err
}

const (
	// A slot spans minSlot, or up to 1/slotsPerTTL of the TTL if that is longer.
	minSlot     = 250 * time.Millisecond
	slotsPerTTL = 128
	// shareAfter is the number of puts in a slot that get a lease of their own. Such a lease is exact,
	// and is revoked with its row.
	shareAfter = 16
	// A shared lease is replaced at sharedKeys keys. That is far below the store's limit, because later
	// indexes add keys.
	sharedKeys = 2048
)

// leasePool lets rows that expire at nearly the same time share a lease, so that a put needs no grant.
type leasePool struct {
	mu sync.Mutex
	// slots are found by their end, on a clock that never jumps.
	slots map[time.Duration]*slot
}

// slot is an interval of deadlines. Its leases last until its end.
type slot struct {
	puts int
	// keys counts the keys of the last of leases.
	leases   []model.LeaseID
	keys     int
	granting bool
}

// take returns a shared lease that lasts at least ttl, or 0 if the row should get its own. It prefers
// the row's current lease.
func (p *leasePool) take(
	ctx context.Context, db model.DB, ttl time.Duration, current model.LeaseID, keys int,
) model.LeaseID {
	width := minSlot
	for 2*width <= ttl/slotsPerTTL {
		width *= 2
	}
	now := clock.System().Now()
	end := (now + ttl).Truncate(width) + width

	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.slotAt(now, end)
	s.puts++
	if s.puts <= shareAfter || keys > sharedKeys/shareAfter {
		return 0
	}
	if slices.Contains(s.leases, current) {
		return current
	}
	if !s.granting && (s.leases == nil || s.keys >= sharedKeys) {
		s.granting = true
		p.mu.Unlock()
		lease, err := db.Grant(ctx, end-now)
		p.mu.Lock()
		s.granting = false
		if err != nil {
			return 0 // The grant of the row's own lease reports the cause.
		}
		s.leases = append(s.leases, lease)
		s.keys = 0
	}
	if s.leases == nil || s.keys >= 2*sharedKeys { // Another put is waiting for the next lease.
		return 0
	}
	s.keys += keys
	return s.leases[len(s.leases)-1]
}

// slotAt returns the slot with an end. Only slots that have ended are forgotten, since rows with many different TTLs
// would otherwise each get a lease. That leaves about slotsPerTTL slots for each doubling of the TTL.
func (p *leasePool) slotAt(now, end time.Duration) *slot {
	if p.slots[end] == nil {
		if p.slots == nil {
			p.slots = map[time.Duration]*slot{}
		}
		maps.DeleteFunc(p.slots, func(end time.Duration, _ *slot) bool { return end < now })
		p.slots[end] = new(slot)
	}
	return p.slots[end]
}

func (p *leasePool) clear() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.slots = nil
}

type sharedLease struct {
	pool *leasePool
	id   model.LeaseID
}

// retryIfLost repeats the transaction if a shared lease no longer exists, as after a restore.
func retryIfLost(tx *txn.Tx, lease sharedLease) {
	attempt, state := lockState(tx)
	defer attempt.Mu.Unlock()
	if slices.Contains(state.shared, lease) {
		return
	}
	state.shared = append(state.shared, lease)
	attempt.LeaseLost = func() bool {
		for _, lease := range state.shared {
			if errors.Is(attempt.DB.KeepAlive(attempt.Context, lease.id), model.ErrLeaseNotFound) {
				lease.pool.clear()
				return true
			}
		}
		return false
	}
}
