package kvmachine

import (
	"cmp"
	"iter"
	"slices"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// CountedLease is a lease with the number of its keys in place of the keys.
type CountedLease struct {
	model.LeaseStatus
	KeyCount int
}

// LeasePage returns the first limit leases with an ID above after, among those that visible accepts.
// It needs memory only for its result. visible runs under the lock of the leases, so it must not call
// m. Safe from any goroutine. REQUIRES: limit > 0.
func LeasePage(
	m *Machine, after model.LeaseID, limit int, visible func(owner string, keys iter.Seq[[]byte]) bool,
) []CountedLease {
	t := m.leases
	t.mu.RLock()
	defer t.mu.RUnlock()
	var page []CountedLease
	for id, l := range t.byID {
		if id <= after || len(page) == limit && id > page[limit-1].ID {
			continue
		}
		status := t.status(l)
		keys := func(yield func([]byte) bool) {
			for key := range l.keys {
				if !yield([]byte(key)) {
					return
				}
			}
		}
		if visible(status.Owner, keys) {
			at, _ := slices.BinarySearchFunc(page, id, func(c CountedLease, id model.LeaseID) int {
				return cmp.Compare(c.ID, id)
			})
			page = slices.Insert(page, at, CountedLease{status, len(l.keys)})
			page = page[:min(len(page), limit)]
		}
	}
	return page
}
