package check

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// cell is a key's item in a state. An absent key has version 0.
type cell struct {
	value                []byte
	create, mod, version uint64
	lease                model.LeaseID
}

// is reports whether the cell of a key matches the item that a client read.
func (c *cell) is(key string, found bool, seen *model.Item, keysOnly bool) bool {
	return found == (c.version > 0) && (!found || (string(seen.Key) == key &&
		((keysOnly && len(seen.Value) == 0) || (!keysOnly && bytes.Equal(seen.Value, c.value))) &&
		uint64(seen.CreateRevision) == c.create && uint64(seen.ModRevision) == c.mod && seen.Version == c.version &&
		seen.Lease == c.lease))
}

// change is what a key was before it was written.
type change struct {
	key int32
	old cell
}

// state is the store at one revision, as the history says that it must be. It executes operations
// and checks their answers.
type state struct {
	keys   *keyspace
	leases *leaseFacts
	cells  []cell
	// trail is the undo log since it was last emptied, for backtracking.
	trail []change
	// taken are the operations of the transaction at hand.
	taken []executedOp
	// explaining makes the checks describe the last wrong answer in problem.
	explaining bool
	problem    string
	// at is the key that problem is about, -1 for none, and seen the item that the client was shown,
	// if it was.
	at   int32
	seen *model.Item
}

// newState returns the empty store.
func (s *storeCheck) newState() *state {
	return &state{keys: s.keys, leases: s.leases, cells: make([]cell, len(s.keys.names))}
}

// undo reverts the changes made since the trail had the given length.
func (s *state) undo(length int) {
	for i := len(s.trail) - 1; i >= length; i-- {
		s.cells[s.trail[i].key] = s.trail[i].old
	}
	s.trail = s.trail[:length]
}

func (s *state) put(key int32, value []byte, lease model.LeaseID, rev uint64) {
	c := &s.cells[key]
	s.trail = append(s.trail, change{key, *c})
	if c.version == 0 {
		c.create = rev
	}
	c.value, c.mod, c.version, c.lease = value, rev, c.version+1, lease
}

func (s *state) delete(key int32) (deleted uint64) {
	c := &s.cells[key]
	if c.version == 0 {
		return 0
	}
	s.trail = append(s.trail, change{key, *c})
	*c = cell{}
	return 1
}

// item returns a key's item. Its slices, except the key, belong to the history.
func (s *state) item(key int32) (item model.Item, found bool) {
	c := &s.cells[key]
	if c.version == 0 {
		return model.Item{}, false
	}
	return model.Item{Value: c.value, CreateRevision: model.Revision(c.create), ModRevision: model.Revision(c.mod),
		Version: c.version, Lease: c.lease}, true
}

// fail records why an answer is wrong, if explaining is set, and returns false.
func (s *state) fail(key int32, seen *model.Item, format string, args ...any) bool {
	if s.explaining {
		s.problem, s.at, s.seen = fmt.Sprintf(format, args...), key, seen
	}
	return false
}

// run executes a write, or an operation that could have been one, as the transaction of a revision.
// It reports whether it wrote something and whether the answer, if there is one, is right.
// REQUIRES: op is a Put, Delete, Swap, Txn or EndLeases.
func (s *state) run(op *Op, rev uint64) (wrote, ok bool) {
	before := len(s.trail)
	switch r := op.Request.(type) {
	case Put:
		s.put(s.keys.id(r.Key), r.Value, 0, rev)
		ok = true
	case Delete:
		deleted := s.deleteOp(&r.Op)
		ok = true
		if result, known := op.Result.(Deleted); known {
			ok = s.sameCount(&r.Op, deleted, result.Deleted)
		}
	case Swap:
		ok = s.swap(r, op.Result, rev)
	case Txn:
		ok = s.txn(&r.Txn, op.Result, rev)
	case EndLeases:
		ok = s.endLeases(r, op.Result)
	}
	_, isTxn := op.Request.(Txn)
	onStreams := func(c executedOp) bool { return c.op.Kind.OnStreams() }
	return len(s.trail) > before || (isTxn && slices.ContainsFunc(s.taken, onStreams)), ok
}

func (s *state) sameCount(op *model.Op, expected, found uint64) bool {
	if expected == found {
		return true
	}
	key := int32(-1)
	if op.Kind == model.OpDelete {
		key = s.keys.id(op.Key)
	}
	return s.fail(key, nil, "expected %s to remove %d, it says %d", describeOp(op), expected, found)
}

func (s *state) deleteOp(op *model.Op) (deleted uint64) {
	if op.Kind == model.OpDelete {
		return s.delete(s.keys.id(op.Key))
	}
	lo, hi := s.keys.span(op.Range.Bounds())
	for key := lo; key < hi; key++ {
		deleted += s.delete(int32(key))
	}
	return deleted
}

func (s *state) swap(r Swap, result Result, rev uint64) bool {
	key := s.keys.id(r.Key)
	swaps := s.cells[key].mod == uint64(r.Expected)
	answer, known := result.(Swapped)
	switch {
	case known && answer.Swapped != swaps:
		return s.fail(key, nil, "expected swapped to be %v, as the key was last changed at revision %d, found %v",
			swaps, s.cells[key].mod, answer.Swapped)
	case swaps:
		s.put(key, r.Value, 0, rev)
	case known:
		return s.sameItem(key, answer.Found, &answer.Current, false)
	}
	return true
}

func (s *state) txn(t *model.Txn, result Result, rev uint64) bool {
	var answer *model.TxnResult
	if done, known := result.(TxnDone); known {
		answer = &done.TxnResult
	}
	s.taken = s.taken[:0]
	if !s.take(t, answer) || !s.leasesLive(rev) || !s.keptKeysExist() {
		return false
	}
	for _, each := range s.taken {
		if !s.operation(each.op, each.result, rev, answer) {
			return false
		}
	}
	return true
}

// keptKeysExist reports whether each key exists whose value or lease the current transaction keeps.
// Otherwise the store refuses the whole transaction.
func (s *state) keptKeysExist() bool {
	for _, each := range s.taken {
		if op := each.op; (op.KeepValue || op.KeepLease) && s.cells[s.keys.id(op.Key)].version == 0 {
			return s.fail(s.keys.id(op.Key), nil, "expected %s to be refused, as the key is missing", describeOp(op))
		}
	}
	return true
}

// refuseBranch explains why the other branch should have been taken.
func (s *state) refuseBranch(t *model.Txn, holds bool) bool {
	for i := range t.Compares {
		c := &t.Compares[i]
		if s.holds(c) && (!holds || i < len(t.Compares)-1) {
			continue
		}
		if c.Interval {
			return s.fail(-1, nil, "expected succeeded to be %v: %s", holds, describeCompare(c))
		}
		key := s.keys.id(c.Key)
		item, found := s.item(key)
		return s.fail(key, nil, "expected succeeded to be %v: %s is %s",
			holds, quote(c.Key), describeItem(found, &item))
	}
	return s.fail(-1, nil, "expected succeeded to be true: there is no comparison")
}

// operation executes one operation of a transaction. r is its result within answer, or nil if the
// client got no answer.
func (s *state) operation(op *model.Op, r *model.OpResult, rev uint64, answer *model.TxnResult) bool {
	if r != nil && r.Kind != op.Kind {
		return s.fail(-1, nil, "expected the result of a %v, found that of a %v", op.Kind, r.Kind)
	}
	switch op.Kind {
	case model.OpPut:
		key, value, lease := s.keys.id(op.Key), op.Value, op.Lease
		if op.KeepValue {
			value = s.cells[key].value
		}
		if op.KeepLease {
			lease = s.cells[key].lease
		}
		s.put(key, value, lease, rev)
	case model.OpAdd:
		return s.add(op, r, rev)
	case model.OpDelete, model.OpDeleteRange:
		deleted := s.deleteOp(op)
		return r == nil || s.sameCount(op, deleted, r.Deleted)
	case model.OpGet:
		return r == nil || s.sameItem(s.keys.id(op.Key), r.Found, &r.Item, false)
	case model.OpRange:
		if r == nil {
			return true
		}
		if r.Range == nil || r.Range.Revision != answer.Revision {
			return s.fail(-1, nil, "expected a range of the transaction's revision %d", answer.Revision)
		}
		return s.sameRange(&op.Range, r.Range)
	}
	return true
}

// add executes an add, and compares the sum with r unless that is nil.
func (s *state) add(op *model.Op, r *model.OpResult, rev uint64) bool {
	key := s.keys.id(op.Key)
	sum, _ := strconv.ParseInt(string(s.cells[key].value), 10, 64) // 0 for a missing key
	sum += op.Delta
	s.put(key, strconv.AppendInt(nil, sum, 10), s.cells[key].lease, rev)
	return r == nil || r.Sum == sum || s.fail(key, nil, "expected %s to return %d, found %d",
		describeOp(op), sum, r.Sum)
}

// sameItem checks an item that a client read against the state.
func (s *state) sameItem(key int32, found bool, seen *model.Item, keysOnly bool) bool {
	if !found {
		seen = nil
	}
	if s.cells[key].is(s.keys.names[key], found, seen, keysOnly) {
		return true
	}
	if !s.explaining {
		return false
	}
	item, there := s.item(key)
	what := describeItem(found, seen)
	if found && string(seen.Key) != s.keys.names[key] {
		what += " of key " + quote(seen.Key)
	}
	return s.fail(key, seen, "expected %s to be %s, found %s",
		quote([]byte(s.keys.names[key])), describeItem(there, &item), what)
}

// sameRange checks the answer of a range against the state.
func (s *state) sameRange(opts *model.RangeOptions, r *model.RangeResult) bool {
	lo, hi := s.keys.span(opts.Bounds())
	count, more := 0, false
	for i := range hi - lo {
		key := int32(lo + i)
		if opts.Reverse {
			key = int32(hi - 1 - i)
		}
		if s.cells[key].version == 0 {
			continue
		}
		if (opts.Limit > 0 && count == opts.Limit) ||
			(opts.MaxBytes > 0 && !opts.CountOnly && count > 0 && count == len(r.Items)) {
			more = true
			break
		}
		if !opts.CountOnly && !s.sameNext(key, r.Items, count, opts.KeysOnly) {
			return false
		}
		count++
	}
	if !opts.CountOnly && len(r.Items) > count {
		extra := &r.Items[count]
		return s.fail(s.keys.id(extra.Key), extra, "expected %d items, found %d, the next being %s, %s",
			count, len(r.Items), quote(extra.Key), describeItem(true, extra))
	}
	if (opts.CountOnly && len(r.Items) > 0) || r.Count != count || r.More != more {
		return s.fail(-1, nil, "expected a count of %d and more to be %v, found %d and %v with %d items",
			count, more, r.Count, r.More, len(r.Items))
	}
	return true
}

// sameNext checks the next item of a range against the next key in the state.
func (s *state) sameNext(key int32, items []model.Item, next int, keysOnly bool) bool {
	if next < len(items) && string(items[next].Key) == s.keys.names[key] {
		return s.sameItem(key, true, &items[next], keysOnly)
	}
	if !s.explaining {
		return false
	}
	item, _ := s.item(key)
	if next == len(items) {
		return s.fail(key, nil, "expected %s, %s, as the next item, found the end after %d items",
			quote([]byte(s.keys.names[key])), describeItem(true, &item), next)
	}
	return s.fail(key, nil, "expected %s, %s, as item %d, found %s",
		quote([]byte(s.keys.names[key])), describeItem(true, &item), next+1, quote(items[next].Key))
}

// observe checks the answer of an operation that wrote nothing against the state.
func (s *state) observe(op *Op) bool {
	switch r := op.Request.(type) {
	case Get:
		if answer, ok := op.Result.(Got); ok {
			return s.sameItem(s.keys.id(r.Key), answer.Found, &answer.Item, false)
		}
	case Range:
		if answer, ok := op.Result.(Ranged); ok {
			return s.sameRange(&r.Opts, &answer.RangeResult)
		}
	case Revoke:
		return s.revoked(r.Lease, op.Result.(Revised))
	case Delete, Swap, Txn, EndLeases:
		wrote, ok := s.run(op, 0)
		if ok && wrote {
			panic(fmt.Sprintf("check: %T changed the state though its answer says that it did not", op.Request))
		}
		return ok
	}
	return true // a refusal has a revision, but no keys
}
