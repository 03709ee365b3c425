package joining

import (
	"sync"
)

// lateAddresses tells distant nodes from dead ones. Both take much longer than the nearest node to answer a query.
// So when askAll gives up on an address, the query continues, and if it is answered, later rounds wait for that
// address. Otherwise every round would cancel the query to a distant node. Any goroutine.
type lateAddresses struct {
	mu sync.Mutex
	// pending has the addresses with a query that continues, and distant those that have answered one.
	pending, distant map[string]bool
}

func (l *lateAddresses) isDistant(address string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.distant[address]
}

// begin reports whether a query may continue. One for each address is enough. If so, the caller must call end.
func (l *lateAddresses) begin(address string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pending[address] {
		return false
	}
	if l.pending == nil {
		l.pending = map[string]bool{}
	}
	l.pending[address] = true
	return true
}

// end records the outcome of a query that has continued.
func (l *lateAddresses) end(address string, answered bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.pending, address)
	if !answered {
		return
	}
	if l.distant == nil || len(l.distant) >= maxSeedAddresses {
		l.distant = map[string]bool{}
	}
	l.distant[address] = true
}

// forget records that an address has not answered, so that it delays no further round.
func (l *lateAddresses) forget(address string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.distant, address)
}
