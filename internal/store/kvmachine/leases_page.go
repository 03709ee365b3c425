package kvmachine

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// CountedLease is a lease with the number of its keys in place of the keys.
type CountedLease struct {
	model.LeaseStatus
	KeyCount int
}

// LeasePage returns the first limit leases with an ID above after, among those that visible accepts.
// It needs memory for twice the limit. visible runs under the lock of the leases, so it must not call
// m. Safe from any goroutine. REQUIRES: limit > 0.
func LeasePage(m *Machine, after model.LeaseID, limit int, visible func(CountedLease) bool) []CountedLease {
	t := m.leases
	t.mu.RLock()
	defer t.mu.RUnlock()
	var page []CountedLease
	highest := ^model.LeaseID(0)
	for id, l := range t.byID {
		if id <= after || id > highest {
			continue
		}
		if counted := (CountedLease{t.status(l), l.keys}); visible(counted) {
			page = append(page, counted)
		}
		if len(page) == 2*limit {
			page = lowestLeases(page, limit)
			highest = page[limit-1].ID
		}
	}
	return lowestLeases(page, limit)
}

func lowestLeases(leases []CountedLease, n int) []CountedLease {
	slices.SortFunc(leases, func(a, b CountedLease) int { return cmp.Compare(a.ID, b.ID) })
	return leases[:min(len(leases), n)]
}

// LeaseKeyPage returns a lease's keys from a key on, in order: at most limit, and no more once they have
// maxBytes. next is the first key that is left out, or nil. Errors are as Get's. Safe from any goroutine.
func LeaseKeyPage(
	m *Machine, id model.LeaseID, from []byte, limit, maxBytes int,
) (keys [][]byte, next []byte, err error) {
	err = LeaseKeys(m, id, from, func(key []byte) bool {
		if len(keys) == limit || maxBytes <= 0 {
			next = bytes.Clone(key)
			return false
		}
		keys = append(keys, bytes.Clone(key))
		maxBytes -= len(key)
		return true
	})
	return keys, next, err
}
