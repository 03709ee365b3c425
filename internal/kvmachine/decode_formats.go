package kvmachine

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// refuseNewer refuses what the entry format in force does not have: programs that don't know it may
// still be in the group, and all replicas have to refuse the same entries.
func (c *command) refuseNewer(format uint32) error {
	switch {
	case format >= FormatNested:
		return nil
	case c.kind == commandTxn && IsNested(&c.txn):
		return unsupported("transaction", "expected no nested one, and no comparison of a lease or an interval, below entry format %d", FormatNested)
	case format >= FormatLeases:
		return nil
	case c.kind != commandTxn:
		return refuseLease(&c.op)
	}
	for _, ops := range [...][]model.Op{c.txn.Success, c.txn.Failure} {
		for i := range ops {
			if err := refuseLease(&ops[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

func refuseLease(op *model.Op) error {
	if op.Lease == 0 {
		return nil
	}
	return unsupported("lease", "expected none below entry format %d, found %d", FormatLeases, op.Lease)
}

// IsNested says whether a transaction needs FormatNested.
func IsNested(t *model.Txn) bool {
	nested := func(op model.Op) bool { return op.Kind == model.OpTxn }
	return slices.ContainsFunc(t.Compares, func(c model.Compare) bool { return c.Interval || c.Target == model.TargetLease }) ||
		slices.ContainsFunc(t.Success, nested) || slices.ContainsFunc(t.Failure, nested)
}
