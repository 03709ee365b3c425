package kvmachine

import (
	"slices"
	"strconv"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// resolveAdds returns ops with each add replaced by the put of its sum, which is kept in Delta. A
// branch writes a key only once, so the state before the transaction determines every sum.
func (s *applier) resolveAdds(ops []model.Op) (resolved []model.Op, refusal, err error) {
	if !slices.ContainsFunc(ops, func(op model.Op) bool { return op.Kind == model.OpAdd }) {
		return ops, nil, nil
	}
	resolved = slices.Clone(ops)
	for i := range resolved {
		op := &resolved[i]
		if op.Kind != model.OpAdd {
			continue
		}
		item, found, err := s.batch.Get(op.Key)
		if err != nil {
			return nil, nil, err
		}
		sum, refusal := op.Sum(borrowItem(item), found)
		if refusal != nil {
			return nil, refusal, nil
		}
		op.Kind, op.Value, op.Delta = model.OpPut, strconv.AppendInt(nil, sum, 10), sum
		if found {
			op.Lease = model.LeaseID(item.Lease)
		}
	}
	return resolved, nil, nil
}
