package pebble

import "sync/atomic"

// leafMemory is the memory for the leaves of a store's engines. It is safe for concurrent use.
type leafMemory struct {
	used, limit atomic.Int64
	// tight is signaled when less than an eighth is free.
	tight chan struct{}

	// Only trimLeaves uses these. most bounds the limit. turn has the indexes that eviction has yet to pass.
	most int64
	turn []*leafIndex
}

func (m *leafMemory) fits(bytes int64) bool { return m.used.Load()+bytes <= m.limit.Load() }

// admits reports whether a leaf may be added or rewritten. A costly one may exceed the limit until the next eviction,
// because without it each read of its range would be slow.
func (m *leafMemory) admits(l *leaf) bool {
	if l.isCostly() {
		return m.used.Load() < 2*m.limit.Load()
	}
	return m.fits(l.size())
}

func (m *leafMemory) isTight() bool { return !m.fits(m.limit.Load() / 8) }

// charge sets what a leaf counts as. REQUIRES: the lock of its index.
func (m *leafMemory) charge(l *leaf, bytes int64) {
	added := bytes - l.charged
	if added == 0 {
		return
	}
	l.charged = bytes
	m.used.Add(added)
	if added > 0 && m.isTight() {
		notify(m.tight)
	}
}

// grow raises the limit by a half, and reports whether it could.
func (m *leafMemory) grow(budget *growthBudget) bool {
	limit := m.limit.Load()
	step := min(limit/2, m.most-limit)
	if step <= 0 || !budget.take(2*step) { // Leaves are on the heap, and so leave as much garbage.
		return false
	}
	m.limit.Add(step)
	return true
}

// trimLeaves frees a quarter of the leaves' memory if that is tight and can't grow. It evicts by the CLOCK algorithm.
// Only one goroutine may call it.
func (s *Store) trimLeaves() {
	m := &s.leaves
	for m.isTight() && m.grow(&s.cache.budget) {
	}
	if !m.isTight() {
		return
	}
	// Two turns drop every leaf, unless it is costly or readers keep using it.
	for turns := 0; turns <= 2 && !m.fits(m.limit.Load()/4); {
		switch {
		case len(m.turn) == 0:
			turns++
			for _, e := range s.open() {
				m.turn = append(m.turn, &e.currentScope().leaves)
			}
		case !m.turn[0].evict():
			m.turn = m.turn[1:]
		}
	}
}

const (
	// evictStep is how many leaves evict looks at.
	evictStep = 16
	// maxIdleVisits limits for how long a costly leaf stays without use.
	maxIdleVisits = 256
)

// evict drops those of the next leaves that were not used since its last visit. A costly one stays for more visits, so
// that a scan in small pages does not displace it. evict reports whether more leaves follow.
func (x *leafIndex) evict() (more bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for range evictStep {
		l := x.from(x.hand)
		if l == nil {
			x.hand = nil
			return false
		}
		x.hand = l.to
		switch {
		case l.claim != nil:
		case l.used.Swap(false):
			l.idle = 0
		case l.idle < min(l.cost(), maxIdleVisits):
			l.idle++
		default:
			x.remove(l)
		}
		if l.to == nil {
			return false
		}
	}
	return true
}
