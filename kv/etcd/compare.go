package etcd

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// comparison converts an etcd comparison to the store's. No key has a negative version or revision.
func comparison(c *pb.Compare) model.Compare {
	out := model.Compare{Key: c.Key, Operator: map[pb.Compare_CompareResult]model.Operator{
		pb.Compare_EQUAL: kvop.Equal, pb.Compare_GREATER: kvop.Greater,
		pb.Compare_LESS: kvop.Less, pb.Compare_NOT_EQUAL: kvop.NotEqual,
	}[c.Result]}
	if len(c.RangeEnd) > 0 {
		out.Interval = true
		_, out.To = interval(c.Key, c.RangeEnd)
	}
	// A missing key has revision 0 on both sides; the others differ by revisionOffset.
	number, revision := int64(0), false
	switch c.Target {
	case pb.Compare_VERSION:
		out.Target, number = kvop.TargetVersion, c.GetVersion()
	case pb.Compare_CREATE:
		out.Target, number, revision = kvop.TargetCreate, c.GetCreateRevision(), true
	case pb.Compare_MOD:
		out.Target, number, revision = kvop.TargetMod, c.GetModRevision(), true
	case pb.Compare_LEASE:
		out.Target, number = kvop.TargetLease, c.GetLease()
	case pb.Compare_VALUE:
		out.Target, out.Value = kvop.TargetValue, c.GetValue()
		return out
	}
	if revision {
		out.Operator, number = shiftRevision(out.Operator, number)
	}
	out.Number = uint64(number)
	sameLease := c.Target == pb.Compare_LEASE && (out.Operator == kvop.Equal || out.Operator == kvop.NotEqual)
	if number < 0 && !sameLease { // clients may choose negative lease IDs
		out.Operator, out.Number = compareNegative(out.Operator)
	}
	return out
}

// shiftRevision converts a comparison with an etcd revision to one with the store's revision. No key has
// etcd's revision 1: it lies between 0, which a missing key has, and the store's revision 1.
func shiftRevision(op model.Operator, number int64) (model.Operator, int64) {
	switch {
	case number <= 0:
		return op, number
	case number > 1:
		return op, number - revisionOffset
	case op == kvop.Less: // only a missing key
		return kvop.Equal, 0
	case op == kvop.Greater: // any existing key
		return kvop.NotEqual, 0
	case op == kvop.Equal: // never
		return kvop.Less, 0
	}
	return kvop.Greater, -1 // always
}

// compareNegative converts a comparison with a negative number, whose result is the same for all keys.
func compareNegative(op model.Operator) (model.Operator, uint64) {
	if op == kvop.Equal || op == kvop.Less {
		return kvop.Less, 0 // never
	}
	return kvop.Less, 1<<64 - 1 // always
}
