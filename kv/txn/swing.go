package txn

import (
	"cmp"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// swing is how far the steps of a transaction have moved a counter below and above its stored value.
type swing struct{ low, high int64 }

func (s swing) including(delta int64) swing { return swing{min(s.low, delta), max(s.high, delta)} }

// check returns ErrBadCounter unless a stored item, which is zero if missing, can move that far.
func (s swing) check(key []byte, stored model.Item) error {
	_, low := model.Add(key, s.low).Sum(stored, stored.ModRevision != 0)
	_, high := model.Add(key, s.high).Sum(stored, stored.ModRevision != 0)
	return cmp.Or(low, high)
}

// checkSwings fails if the addition of a step would have failed in a commit of its own. The store checks
// only the total. The counters are read in one request, and not tracked, so additions still don't conflict.
func (tx *Tx) checkSwings() error {
	if tx.steps == nil {
		return nil
	}
	var gets []model.Op
	var unchecked []swing
	for _, e := range tx.buffer.all() {
		s, ok := tx.steps.swings[e]
		withinTotal := e.kind == model.OpAdd && s.low >= min(e.delta, 0) && s.high <= max(e.delta, 0)
		switch {
		case !ok, withinTotal:
		case e.cached:
			if err := s.check(e.key, e.stored); err != nil {
				return err
			}
		default:
			gets = append(gets, model.Get(e.key))
			unchecked = append(unchecked, s)
		}
	}
	if len(gets) == 0 {
		return nil
	}
	read, err := tx.db.Txn(tx.ctx, model.Do(gets...))
	if err != nil {
		tx.storeFailed = !isRefusal(err)
		return err
	}
	for i, s := range unchecked {
		if err := s.check(gets[i].Key, read.Results[i].Item); err != nil {
			return err
		}
	}
	return nil
}
