package check

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// leaseFacts is what a history says about leases. It requires that no lease id is used again for
// keys after the lease has ended.
type leaseFacts struct {
	// keys are the keys that some request puts with each lease.
	keys map[model.LeaseID][]int32
	// ended is the revision at which each lease ended.
	ended map[model.LeaseID]uint64
}

func newLeaseFacts(ops []Op, keys *keyspace) *leaseFacts {
	f := &leaseFacts{keys: map[model.LeaseID][]int32{}, ended: map[model.LeaseID]uint64{}}
	for i := range ops {
		switch r := ops[i].Request.(type) {
		case Txn:
			eachOp(&r.Txn, nil, func(op *model.Op) {
				if op.Kind != model.OpPut || op.Lease == 0 {
					return
				}
				if key := keys.id(op.Key); !slices.Contains(f.keys[op.Lease], key) {
					f.keys[op.Lease] = append(f.keys[op.Lease], key)
				}
			})
		case EndLeases:
			if answer, known := ops[i].Result.(Deleted); known {
				for _, id := range r.Leases {
					f.ended[id] = uint64(answer.Revision)
				}
			}
		}
	}
	return f
}

// endLeases deletes the keys that are bound to the leases, and compares their number with the
// answer.
func (s *state) endLeases(r EndLeases, result Result) bool {
	deleted := uint64(0)
	for _, id := range r.Leases {
		for _, key := range s.leases.keys[id] {
			if s.cells[key].lease == id {
				deleted += s.delete(key)
			}
		}
	}
	if answer, known := result.(Deleted); known && answer.Deleted != deleted {
		return s.fail(-1, nil, "expected the end of leases %v to remove %d keys, found %d",
			r.Leases, deleted, answer.Deleted)
	}
	return true
}

// leasesLive reports whether all leases that the current transaction puts keys with can still exist
// at rev. Otherwise the store refuses the whole transaction.
func (s *state) leasesLive(rev uint64) bool {
	for _, each := range s.taken {
		if each.op.Kind != model.OpPut || each.op.Lease == 0 {
			continue
		}
		if at, ended := s.leases.ended[each.op.Lease]; ended && at < rev {
			return s.fail(s.keys.id(each.op.Key), nil,
				"expected a put with lease %d to be refused, as the lease ended at revision %d", each.op.Lease, at)
		}
	}
	return true
}

// revoked reports whether a lease has ended at the revision that its revocation returned.
func (s *state) revoked(id model.LeaseID, answer Revised) bool {
	if at, ended := s.leases.ended[id]; !ended || at != uint64(answer.Revision) {
		return s.fail(-1, nil, "expected lease %d to end at revision %d, where it was revoked", id, answer.Revision)
	}
	return true
}
