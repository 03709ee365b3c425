package leasepool

import (
	"context"
	"math"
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
	// No slot ends before firstEnd.
	firstEnd time.Duration
}

// Lease is a shared lease. The zero value is none.
type Lease struct {
	ID model.LeaseID
	// end is that of its slot.
	end time.Duration
}

// HasEnded reports whether the lease may have expired.
func (l Lease) HasEnded() bool { return l.end <= clock.System().Now() }

// slot is an interval of deadlines. Its leases last until its end.
type slot struct {
	puts int
	// keys counts the keys of the last of leases.
	leases   []model.LeaseID
	keys     int
	granting bool
}

func (s *slot) needsLease() bool { return s.leases == nil || s.keys >= sharedKeys }

func (s *slot) add(lease model.LeaseID) {
	s.leases = append(s.leases, lease)
	s.keys = 0
}

// slotEnd returns the end of the slot for a row that is put now.
func slotEnd(now, ttl time.Duration) time.Duration {
	width := minSlot
	for 2*width <= ttl/slotsPerTTL {
		width *= 2
	}
	end := (now + ttl).Truncate(width)
	if end <= now+ttl { // Truncate rounds a negative reading up, as in virtual time.
		end += width
	}
	return end
}

// Take returns a shared lease that lasts at least ttl, or none if the row should get its own. It prefers
// the row's current lease.
func (p *Pool) Take(ctx context.Context, db model.DB, ttl time.Duration, current model.LeaseID, keys int) Lease {
	now := clock.System().Now()
	end := slotEnd(now, ttl)

	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.slotAt(now, end)
	s.puts++
	if s.puts <= shareAfter || keys > sharedKeys/shareAfter {
		return Lease{}
	}
	if slices.Contains(s.leases, current) {
		return Lease{current, end}
	}
	if !s.granting && s.needsLease() {
		s.granting = true
		p.mu.Unlock()
		lease, err := db.Grant(ctx, end-now)
		p.mu.Lock()
		s.granting = false
		if err != nil {
			return Lease{} // The grant of the row's own lease reports the cause.
		}
		s.add(lease)
	}
	if s.leases == nil || s.keys >= 2*sharedKeys { // Another put is waiting for the next lease.
		return Lease{}
	}
	s.keys += keys
	return Lease{s.leases[len(s.leases)-1], end}
}

// slotAt returns the slot with an end. Only slots that have ended are forgotten, since rows with many different TTLs
// would otherwise each get a lease. That leaves about slotsPerTTL slots for each doubling of the TTL.
func (p *Pool) slotAt(now, end time.Duration) *slot {
	if p.slots[end] == nil {
		if p.slots == nil {
			p.slots = map[time.Duration]*slot{}
		}
		p.slots[end] = new(slot)
		p.firstEnd = min(p.firstEnd, end)
		if p.firstEnd < now {
			p.forgetEnded(now)
		}
	}
	return p.slots[end]
}

func (p *Pool) forgetEnded(now time.Duration) {
	p.firstEnd = math.MaxInt64
	for end := range p.slots {
		if end < now {
			delete(p.slots, end)
		} else {
			p.firstEnd = min(p.firstEnd, end)
		}
	}
}

// Clear forgets the leases, as is needed after a restore.
func (p *Pool) Clear() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.slots = nil
}
