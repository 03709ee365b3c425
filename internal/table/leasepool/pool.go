package leasepool

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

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

// Pool has the shared leases. The zero value is empty.
type Pool struct {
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

// Take returns a shared lease that lasts at least ttl, or 0 if the row should get its own. It prefers
// the row's current lease.
func (p *Pool) Take(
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
func (p *Pool) slotAt(now, end time.Duration) *slot {
	if p.slots[end] == nil {
		if p.slots == nil {
			p.slots = map[time.Duration]*slot{}
		}
		maps.DeleteFunc(p.slots, func(end time.Duration, _ *slot) bool { return end < now })
		p.slots[end] = new(slot)
	}
	return p.slots[end]
}

// Clear forgets the leases, as is needed after a restore.
func (p *Pool) Clear() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.slots = nil
}
