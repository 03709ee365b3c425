package model

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
)

// write is the keys that an operation writes: the single key from if point is set, or else the
// interval [from, to).
type write struct {
	from, to []byte
	point    bool
	op       int
}

// checkWrites refuses a branch that would write a key twice, as a key has one change per revision.
// It depends on the operations alone, not on the store's keys. REQUIRES: each operation is valid.
func checkWrites(name string, ops []Op) error {
	count := 0
	for i := range ops {
		if ops[i].writes() && !ops[i].Kind.OnStreams() {
			count++
		}
	}
	if count < 2 || hasAscendingKeys(ops) || fewDistinctKeys(ops) {
		return nil
	}
	writes := appendWrites(make([]write, 0, count), ops)
	if len(writes) < 2 {
		return nil // at most one write has a non-empty interval
	}
	slices.SortFunc(writes, func(a, b write) int {
		if c := bytes.Compare(a.from, b.from); c != 0 {
			return c
		}
		return cmp.Compare(a.op, b.op)
	})
	// The writes are sorted by their start keys, so it is enough to compare each with the previous
	// one: without an overlap so far, that one extends furthest.
	reach := writes[0]
	for _, w := range writes[1:] {
		if reach.covers(w.from) {
			first, second := min(reach.op, w.op), max(reach.op, w.op)
			return &InvalidError{
				Field: name + " operations", Err: ErrDuplicateWrite,
				Problem: fmt.Sprintf(
					"expected each key to be written once, but operations %d (%v) and %d (%v) both write %q",
					first+1, ops[first].Kind, second+1, ops[second].Kind, w.from),
			}
		}
		reach = w
	}
	return nil
}

// hasAscendingKeys reports whether each operation names a single key, above that of the one before. It is a fast path
// for the commits of Update, which may be large.
func hasAscendingKeys(ops []Op) bool {
	for i := range ops {
		if !ops[i].Kind.isOnOneKey() || (i > 0 && bytes.Compare(ops[i-1].Key, ops[i].Key) >= 0) {
			return false
		}
	}
	return true
}

func (k OpKind) isOnOneKey() bool { return k == OpPut || k == OpDelete || k == OpGet || k == OpAdd }

// fewDistinctKeys reports whether ops is short and each operation names a different single key. It
// is a fast path without allocation for the most common branches, which every replica checks.
func fewDistinctKeys(ops []Op) bool {
	const few = 16
	if len(ops) > few {
		return false
	}
	for i := range ops {
		if !ops[i].Kind.isOnOneKey() {
			return false
		}
		for j := range i {
			if bytes.Equal(ops[i].Key, ops[j].Key) {
				return false
			}
		}
	}
	return true
}

// appendWrites appends the writes of ops to writes, in order.
func appendWrites(writes []write, ops []Op) []write {
	for i := range ops {
		op := &ops[i]
		switch op.Kind {
		case OpPut, OpDelete, OpAdd:
			writes = append(writes, write{from: op.Key, point: true, op: i})
		case OpDeleteRange:
			from, to := op.Range.Bounds()
			if to == nil || bytes.Compare(from, to) < 0 {
				writes = append(writes, write{from: from, to: to, op: i})
			}
		case OpTxn:
			for _, w := range eitherBranch(op.Txn) {
				w.op = i
				writes = append(writes, w)
			}
		}
	}
	return writes
}

// eitherBranch returns the keys that a transaction may write. A key that both branches write is
// listed once, because only one branch is executed.
func eitherBranch(t *Txn) []write {
	all := appendWrites(appendWrites(nil, t.Success), t.Failure)
	slices.SortFunc(all, func(a, b write) int { return bytes.Compare(a.from, b.from) })
	merged := all[:0]
	for _, w := range all {
		if w.point {
			w.point, w.to = false, append(bytes.Clone(w.from), 0)
		}
		last := len(merged) - 1
		switch {
		case last < 0 || !merged[last].covers(w.from):
			merged = append(merged, w)
		case w.to == nil || merged[last].to != nil && bytes.Compare(w.to, merged[last].to) > 0:
			merged[last].to = w.to
		}
	}
	return merged
}

// covers reports whether the write changes key. REQUIRES: key >= w.from.
func (w write) covers(key []byte) bool {
	if w.point {
		return bytes.Equal(w.from, key)
	}
	return w.to == nil || bytes.Compare(key, w.to) < 0
}
