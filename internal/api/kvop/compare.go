package kvop

import (
	"bytes"
	"cmp"

	"github.com/ledgerkv/ledgerkv/internal/api/kvcode"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// The targets of comparisons.
const (
	// TargetVersion is Item.Version, 0 for a missing key.
	TargetVersion model.Target = kvcode.TargetVersion
	// TargetCreate is Item.CreateRevision, 0 for a missing key.
	TargetCreate model.Target = kvcode.TargetCreate
	// TargetMod is Item.ModRevision, 0 for a missing key.
	TargetMod model.Target = kvcode.TargetMod
	// TargetValue is Item.Value. A comparison of a missing key's value never holds.
	TargetValue model.Target = kvcode.TargetValue
	// TargetLease is Item.Lease, which is 0 if the key has no lease or does not exist.
	TargetLease model.Target = kvcode.TargetLease
	// TargetCount is the number of keys in the comparison's interval.
	TargetCount model.Target = kvcode.TargetCount
	// TargetNextOffset is the offset that a stream's next message will get, or 0 if the stream does
	// not exist. Compare.Key holds the stream's name.
	TargetNextOffset model.Target = kvcode.TargetNextOffset
	// TargetGeneration is a stream's generation, or 0 if the stream does not exist. The generation
	// distinguishes a stream from deleted streams of the same name. Compare.Key holds the stream's
	// name.
	TargetGeneration model.Target = kvcode.TargetGeneration
	// TargetSeen tests whether the revision in Compare.Number survived restores of the cluster; see
	// [StreamSeen]. With the operator Equal, the comparison holds unless that revision was lost.
	TargetSeen model.Target = kvcode.TargetSeen
)

// The operators of comparisons.
const (
	// Equal is =.
	Equal model.Operator = kvcode.Equal
	// NotEqual is !=.
	NotEqual model.Operator = kvcode.NotEqual
	// Less is <: the key's property is less than the operand.
	Less model.Operator = kvcode.Less
	// Greater is >: the key's property is greater than the operand.
	Greater model.Operator = kvcode.Greater
)

// StreamSeen returns a comparison that detects lost messages. The comparison fails only if the
// given revision was lost when the cluster was restored to an earlier state; see [model.ErrRestored].
// Pass the revision at which you read the stream. Use the comparison to avoid committing results
// computed from lost messages.
func StreamSeen(stream string, revision model.Revision) model.Compare {
	return model.Compare{Target: TargetSeen, Operator: Equal, Key: []byte(stream), Number: uint64(revision)}
}

// CompareBounds returns the interval [from, to) of a comparison that has Interval set. If there is no upper bound, to
// is nil.
func CompareBounds(c model.Compare) (from, to []byte) {
	return model.RangeOptions{From: c.Key, To: c.To}.Bounds()
}

// Holds reports whether c holds for one key. If found is false, the key does not exist and item is ignored. For
// TargetCount, the count is 1 if found is set and 0 otherwise. c must be valid, and must not refer to a stream.
func Holds(c model.Compare, item model.Item, found bool) bool {
	if !found {
		item = model.Item{}
	}
	var order int
	switch c.Target {
	case TargetVersion:
		order = cmp.Compare(item.Version, c.Number)
	case TargetCreate:
		order = cmp.Compare(uint64(item.CreateRevision), c.Number)
	case TargetMod:
		order = cmp.Compare(uint64(item.ModRevision), c.Number)
	case TargetLease:
		order = cmp.Compare(uint64(item.Lease), c.Number)
	case TargetCount:
		var count uint64
		if found {
			count = 1
		}
		order = cmp.Compare(count, c.Number)
	case TargetValue:
		if !found {
			return false
		}
		order = bytes.Compare(item.Value, c.Value)
	}
	switch c.Operator {
	case Equal:
		return order == 0
	case NotEqual:
		return order != 0
	case Less:
		return order < 0
	}
	return order > 0
}
