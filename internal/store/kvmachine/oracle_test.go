package kvmachine_test

import (
	"bytes"
	"maps"
	"slices"
	"strconv"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// oracle is the store as the documentation of package model describes it, with a copy of the whole
// state for each revision.
type oracle struct {
	states    []map[string]model.Item // by revision; states[0] is empty
	compacted model.Revision
	oracleAccess
}

func newOracle() *oracle { return &oracle{states: []map[string]model.Item{{}}} }

func (o *oracle) revision() model.Revision { return model.Revision(len(o.states) - 1) }

// change carries out a transaction of fn, which changes state at the revision given and says
// whether it changed anything.
func (o *oracle) change(fn func(state map[string]model.Item, rev model.Revision) bool) {
	state := maps.Clone(o.states[len(o.states)-1])
	if fn(state, o.revision()+1) {
		o.states = append(o.states, state)
	}
}

// outcome returns the result of a valid transaction, or the reason to refuse it.
func (o *oracle) outcome(t model.Txn) any {
	if _, ok := o.puts(t); !ok {
		return model.ErrBadCounter
	}
	if o.overQuota(t) {
		return model.ErrQuota
	}
	return o.txn(t)
}

// txn returns the result of a valid transaction.
func (o *oracle) txn(t model.Txn) *model.TxnResult {
	var result *model.TxnResult
	o.change(func(state map[string]model.Item, rev model.Revision) (wrote bool) {
		result, wrote = o.execute(t, state, rev)
		return wrote
	})
	o.stamp(result)
	return result
}

// execute carries out a transaction, or one that is nested in it, on state.
func (o *oracle) execute(t model.Txn, state map[string]model.Item, rev model.Revision) (result *model.TxnResult, wrote bool) {
	result = &model.TxnResult{Succeeded: o.holds(t.Compares)}
	for _, op := range o.branch(t) {
		r, w := model.OpResult{Kind: model.OpTxn}, false
		if op.Kind == model.OpTxn {
			r.Txn, w = o.execute(*op.Txn, state, rev)
		} else {
			r, w = operate(state, rev, op)
		}
		result.Results = append(result.Results, r)
		wrote = wrote || w
	}
	return result, wrote
}

// stamp sets a result's revision to the newest one.
func (o *oracle) stamp(result *model.TxnResult) {
	result.Revision = o.revision()
	for _, r := range result.Results {
		if r.Range != nil {
			r.Range.Revision = result.Revision
		}
		if r.Txn != nil {
			o.stamp(r.Txn)
		}
	}
}

func (o *oracle) holds(compares []model.Compare) bool {
	now := o.states[len(o.states)-1]
	for _, c := range compares {
		items := []model.Item{now[string(c.Key)]}
		if c.Interval {
			items = interval(now, model.RangeOptions{From: c.Key, To: c.To})
		}
		if c.Target == kvop.TargetCount {
			n := uint64(len(slices.DeleteFunc(items, func(item model.Item) bool { return item.Version == 0 })))
			if !map[string]bool{"=": n == c.Number, "!=": n != c.Number, "<": n < c.Number, ">": n > c.Number}[c.Operator.String()] {
				return false
			}
			continue
		}
		if len(items) == 0 && !kvop.Holds(c, model.Item{}, false) {
			return false
		}
		for _, item := range items {
			if !kvop.Holds(c, item, item.Version > 0) {
				return false
			}
		}
	}
	return true
}

// branch returns the operations that are executed.
func (o *oracle) branch(t model.Txn) []model.Op {
	if o.holds(t.Compares) {
		return t.Success
	}
	return t.Failure
}

func operate(state map[string]model.Item, rev model.Revision, op model.Op) (result model.OpResult, wrote bool) {
	result.Kind = op.Kind
	key := string(op.Key)
	switch op.Kind {
	case model.OpPut:
		item, found := state[key]
		if !found {
			item = model.Item{Key: []byte(key), CreateRevision: rev}
		}
		item.Value, item.ModRevision, item.Version = op.Value, rev, item.Version+1
		state[key] = item
		return result, true
	case model.OpAdd:
		put, _ := addAsPut(state, op)
		operate(state, rev, put)
		result.Sum, _ = strconv.ParseInt(string(put.Value), 10, 64)
		return result, true
	case model.OpDelete:
		if _, found := state[key]; found {
			delete(state, key)
			result.Deleted = 1
		}
	case model.OpDeleteRange:
		for _, item := range interval(state, op.Range) {
			delete(state, string(item.Key))
			result.Deleted++
		}
	case model.OpGet:
		result.Item, result.Found = state[key]
	case model.OpRange:
		r := readRange(state, op.Range)
		result.Range = &r
	}
	return result, result.Deleted > 0
}

// addAsPut returns the put that an add amounts to. ok is false if its key holds no number.
func addAsPut(state map[string]model.Item, add model.Op) (put model.Op, ok bool) {
	item, found := state[string(add.Key)]
	n, err := strconv.ParseInt(string(item.Value), 10, 64)
	return model.Put(add.Key, strconv.AppendInt(nil, n+add.Delta, 10)), !found || err == nil
}

// interval returns the items that opts select, in ascending order.
func interval(state map[string]model.Item, opts model.RangeOptions) []model.Item {
	from, to := opts.Bounds()
	var items []model.Item
	for _, key := range slices.Sorted(maps.Keys(state)) {
		if bytes.Compare([]byte(key), from) >= 0 && (to == nil || bytes.Compare([]byte(key), to) < 0) {
			items = append(items, state[key])
		}
	}
	return items
}

func readRange(state map[string]model.Item, opts model.RangeOptions) model.RangeResult {
	items := interval(state, opts)
	if opts.Reverse {
		slices.Reverse(items)
	}
	var result model.RangeResult
	if opts.Limit > 0 && len(items) > opts.Limit {
		items, result.More = items[:opts.Limit], true
	}
	result.Count = len(items)
	for _, item := range items {
		if opts.KeysOnly {
			item.Value = nil
		}
		if !opts.CountOnly {
			result.Items = append(result.Items, item)
		}
	}
	return result
}

// compact returns the refusal of a compaction, or nil if it was executed.
func (o *oracle) compact(rev model.Revision) error {
	switch {
	case rev > o.revision():
		return model.ErrFutureRevision
	case rev > o.compacted:
		o.compacted = rev
	}
	return nil
}

// commandOf is an entry with what it does to an oracle.
type commandOf struct {
	body  []byte
	apply func(*oracle) (data any)
}

// deletion returns the Result.Data of a single delete.
func deletion(r *model.TxnResult) any {
	if n := r.Results[0].Deleted; n > 0 {
		return kvmachine.Deleted(n)
	}
	return nil
}
