package kvmachine

import (
	"cmp"
	"iter"
	"maps"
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
func LeasePage(
	m *Machine, after model.LeaseID, limit int, visible func(owner string, keys iter.Seq[[]byte]) bool,
) []CountedLease {
	t := m.leases
	t.mu.RLock()
	defer t.mu.RUnlock()
	var page []CountedLease
	highest := ^model.LeaseID(0)
	for id, l := range t.byID {
		if id <= after || id > highest {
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
			page = append(page, CountedLease{status, len(l.keys)})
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
// maxBytes. next is the first key that is left out, or nil. Safe from any goroutine.
func LeaseKeyPage(m *Machine, id model.LeaseID, from []byte, limit, maxBytes int) (keys [][]byte, next []byte) {
	var all []string
	m.leases.mu.RLock()
	if l := m.leases.byID[id]; l != nil {
		all = slices.AppendSeq(make([]string, 0, len(l.keys)), maps.Keys(l.keys))
	}
	m.leases.mu.RUnlock() // Sorting would hold up the applier.
	slices.Sort(all)
	first, _ := slices.BinarySearch(all, string(from))
	for _, key := range all[first:] {
		if len(keys) == limit || maxBytes <= 0 {
			return keys, []byte(key)
		}
		keys = append(keys, []byte(key))
		maxBytes -= len(key)
	}
	return keys, nil
}
