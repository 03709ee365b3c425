package check

import (
	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// eachOp visits the operations of a transaction, including nested ones. With an answer it visits
// only those that were executed, and without one all of them.
func eachOp(t *model.Txn, answer *model.TxnResult, visit func(op *model.Op)) {
	for _, held := range [...]bool{true, false} {
		if answer != nil && answer.Succeeded != held {
			continue
		}
		ops := kvop.Branch(t, held)
		for i := range ops {
			if ops[i].Kind != model.OpTxn {
				visit(&ops[i])
				continue
			}
			var inner *model.TxnResult
			if answer != nil && i < len(answer.Results) {
				inner = answer.Results[i].Txn
			}
			eachOp(ops[i].Txn, inner, visit)
		}
	}
}

// eachCompare visits the comparisons of a transaction and of those nested in it.
func eachCompare(t *model.Txn, visit func(c *model.Compare)) {
	for i := range t.Compares {
		visit(&t.Compares[i])
	}
	for _, ops := range [...][]model.Op{t.Success, t.Failure} {
		for i := range ops {
			if ops[i].Kind == model.OpTxn {
				eachCompare(ops[i].Txn, visit)
			}
		}
	}
}

// eachResult visits the results of single operations.
func eachResult(r *model.TxnResult, visit func(r *model.OpResult)) {
	for i := range r.Results {
		if inner := r.Results[i].Txn; inner != nil {
			eachResult(inner, visit)
		} else {
			visit(&r.Results[i])
		}
	}
}

// executedOp is an executed operation with its result, which is nil if the client got no answer.
type executedOp struct {
	op     *model.Op
	result *model.OpResult
}

// take determines which operations of a transaction are executed on the state before it. It reports
// whether the answer, if there is one, agrees.
func (s *state) take(t *model.Txn, answer *model.TxnResult) bool {
	holds := true
	for i := range t.Compares {
		holds = holds && s.holds(&t.Compares[i])
	}
	if answer != nil && answer.Succeeded != holds {
		return s.refuseBranch(t, holds)
	}
	ops := kvop.Branch(t, holds)
	if answer != nil && len(answer.Results) != len(ops) {
		return s.fail(-1, nil, "expected %d results, found %d", len(ops), len(answer.Results))
	}
	for i := range ops {
		var r *model.OpResult
		if answer != nil {
			r = &answer.Results[i]
		}
		if ops[i].Kind != model.OpTxn {
			s.taken = append(s.taken, executedOp{&ops[i], r})
			continue
		}
		var inner *model.TxnResult
		if r != nil {
			if inner = r.Txn; inner == nil || inner.Revision != answer.Revision {
				return s.fail(-1, nil, "expected the result of a nested transaction at revision %d as result %d",
					answer.Revision, i+1)
			}
		}
		if !s.take(ops[i].Txn, inner) {
			return false
		}
	}
	return true
}

// holds reports whether a comparison holds. A comparison of an interval must hold for each key in
// it, or for a missing key if it is empty.
func (s *state) holds(c *model.Compare) bool {
	if !c.Interval {
		item, found := s.item(s.keys.id(c.Key))
		return kvop.Holds(*c, item, found)
	}
	if c.Target == kvop.TargetCount {
		keys := uint64(0)
		for lo, hi := s.keys.span(kvop.CompareBounds(*c)); lo < hi; lo++ {
			keys += min(s.cells[lo].version, 1)
		}
		asVersion := model.Compare{Target: kvop.TargetVersion, Operator: c.Operator, Number: c.Number}
		return kvop.Holds(asVersion, model.Item{Version: keys}, true)
	}
	none := true
	for lo, hi := s.keys.span(kvop.CompareBounds(*c)); lo < hi; lo++ {
		if item, found := s.item(int32(lo)); found {
			none = false
			if !kvop.Holds(*c, item, true) {
				return false
			}
		}
	}
	return !none || kvop.Holds(*c, model.Item{}, false)
}
