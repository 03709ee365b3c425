package kvmachine

import (
	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// refuseNewer refuses features that the active entry format lacks. The group may still have members
// that don't support them, and all replicas must refuse the same entries.
func (c *command) refuseNewer(format uint32) error {
	switch {
	case format >= FormatMoves:
		return nil
	case c.kind == commandTxn && TxnFormat(&c.txn) == FormatMoves:
		return unsupported("transaction",
			"expected no trim of a stream, and no removal of consumed messages, below entry format %d", FormatMoves)
	case format >= FormatRaise:
		return nil
	case c.kind == commandTxn && TxnFormat(&c.txn) == FormatRaise:
		return unsupported("transaction",
			"expected no comparison of a seen revision, no put that keeps a value or a lease, and no next revision "+
				"below entry format %d", FormatRaise)
	case format >= FormatStreams:
		return nil
	case c.kind == commandTxn && TxnFormat(&c.txn) == FormatStreams:
		return unsupported("transaction", "expected no stream below entry format %d", FormatStreams)
	case format >= FormatCounts:
		return nil
	case c.kind == commandTxn && TxnFormat(&c.txn) == FormatCounts:
		return unsupported("transaction", "expected no count, add or reservation below entry format %d", FormatCounts)
	case format >= FormatNested:
		return nil
	case c.kind == commandTxn && TxnFormat(&c.txn) == FormatNested:
		return unsupported("transaction",
			"expected no nested one, and no comparison of a lease or an interval, below entry format %d", FormatNested)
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

// TxnFormat returns the entry format that a transaction needs. It ignores the leases of puts: a
// format without leases has none that they could name.
func TxnFormat(t *model.Txn) uint32 {
	format := uint32(1)
	if t.Reservation.ID != 0 {
		format = FormatCounts
	}
	for i := range t.Compares {
		switch c := &t.Compares[i]; {
		case c.Target == kvop.TargetSeen:
			format = FormatRaise
		case c.Target.OnStreams():
			format = max(format, FormatStreams)
		case c.Target == kvop.TargetCount:
			format = max(format, FormatCounts)
		case c.Interval || c.Target == kvop.TargetLease:
			format = max(format, FormatNested)
		}
	}
	for _, ops := range [...][]model.Op{t.Success, t.Failure} {
		for i := range ops {
			switch kind := ops[i].Kind; {
			case keeps(&ops[i]):
				format = max(format, FormatKeep)
			case kind == model.OpNextRevision:
				format = max(format, FormatRevisions)
			case kind == model.OpTrimStream || ops[i].Retention.RemoveConsumed:
				return FormatMoves
			case kind.OnStreams():
				format = max(format, FormatStreams)
			case kind == model.OpAdd:
				format = max(format, FormatCounts)
			case kind == model.OpTxn:
				format = max(format, FormatNested, TxnFormat(ops[i].Txn))
			}
		}
	}
	return format
}
