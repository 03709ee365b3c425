package txn

import (
	"bytes"
	"errors"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/keylog"
	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// maxRechecks limits how often a Read is repeated because its conditions changed while it ran.
const maxRechecks = 8

// rechecks is what a Read remembers of the attempts during which a condition changed.
type rechecks struct {
	count int
	// lapsed are the conditions that held at the revision of the reads, but not at the end.
	lapsed []model.Compare
}

// followsReads reports whether c is a lapsed condition with a new operand, which the function must
// have derived from its reads. Such a condition is no fence, and on a busy key it would always lapse.
// A new create revision can be the token of a lock that was acquired again.
func (r rechecks) followsReads(c model.Compare) bool {
	return c.Target != kvop.TargetCreate && slices.ContainsFunc(r.lapsed, func(old model.Compare) bool {
		return old.Target == c.Target && old.Operator == c.Operator && bytes.Equal(old.Key, c.Key) &&
			bytes.Equal(old.To, c.To) && (old.Number != c.Number || !bytes.Equal(old.Value, c.Value))
	})
}

// checkRequired returns nil if the conditions of Require hold now, and ErrConditionFailed if they
// don't. The reads and the conditions must see the same state, so it can also ask for another attempt.
func (tx *Tx) checkRequired() error {
	if len(tx.required) == 0 {
		return nil
	}
	if tx.readOnly && tx.pinned {
		return tx.checkRequiredInRead()
	}
	result, err := tx.db.Txn(tx.ctx, model.If(tx.unchanged()...).Then(model.Nested(model.If(tx.required...))))
	switch {
	case err != nil:
		tx.storeFailed = !isRefusal(err)
		return err
	case !result.Succeeded:
		return errConflict
	}
	if tx.mayBeStale() && !tx.readUntracked {
		tx.moveTo(result.Revision)
	}
	if !result.Results[0].Txn.Succeeded {
		return conditionFailed(tx.required[0])
	}
	return nil
}

func conditionFailed(first model.Compare) error {
	return keylog.Errorf("%w (the first is on %.200q)", ErrConditionFailed, first.Key)
}

// checkRequiredInRead checks the conditions at the revision of the reads, and also now, so that a
// Read notices the loss of a lock while it ran. Only a difference between the two repeats the Read.
func (tx *Tx) checkRequiredInRead() error {
	holds, now, err := tx.evaluate(tx.ctx, slices.Collect(slices.Chunk(tx.required, 1)))
	if err != nil {
		return err
	}
	earlier := tx.rechecks
	var changed []model.Compare
	for i, c := range tx.required {
		held := holds[i]
		if now != tx.revision {
			held, err = tx.held(c, holds[i])
		}
		switch {
		case errors.Is(err, model.ErrCompacted):
			return errRetry
		case err != nil:
			return err
		case !held && !holds[i]:
			return conditionFailed(c)
		case !held:
			changed = append(changed, c)
		case !holds[i] && !earlier.followsReads(c):
			changed = append(changed, c)
			tx.rechecks.lapsed = append(tx.rechecks.lapsed, c)
		}
	}
	switch {
	case len(changed) == 0:
		return nil
	case tx.rechecks.count == maxRechecks:
		return conditionFailed(changed[0])
	}
	tx.rechecks.count++
	return errRetry
}

// held reports whether c held at the revision of a Read. It returns holdsNow for a property of which
// the store has no history.
func (tx *Tx) held(c model.Compare, holdsNow bool) (bool, error) {
	switch {
	case c.Target == kvop.TargetNextOffset:
		held, err := tx.offsetHeld(c)
		if errors.Is(err, model.ErrUnsupported) || errors.Is(err, model.ErrNoStream) {
			return holdsNow, nil
		}
		return held, err
	case c.Target.OnStreams():
		return holdsNow, nil
	case c.Interval:
		return tx.intervalHeld(c)
	}
	// A fence seldom changes, and its newest item is available even if the revision was compacted.
	result, err := tx.db.GetWith(tx.ctx, c.Key, model.GetOptions{Level: tx.level()})
	item := result.Item
	if err != nil || item.ModRevision > tx.revision {
		item, err = tx.load(c.Key, tx.buffer.find(c.Key))
	}
	return kvop.Holds(c, item, item.ModRevision != 0), err
}

func (tx *Tx) intervalHeld(c model.Compare) (bool, error) {
	if c.Target == kvop.TargetCount {
		result, err := tx.read(model.RangeOptions{From: c.Key, To: c.To, CountOnly: true})
		return holdsForNumber(c, uint64(result.Count)), err
	}
	opts := model.RangeOptions{From: c.Key, To: c.To,
		Limit: maxPage, MaxBytes: pageBytes, KeysOnly: c.Target != kvop.TargetValue}
	held := kvop.Holds(c, model.Item{}, false)
	for {
		page, err := tx.read(opts)
		for _, item := range page.Items {
			held = kvop.Holds(c, item, true)
			if !held {
				return false, err
			}
		}
		if err != nil || !page.More {
			return held, err
		}
		opts.From = successor(page.Items[len(page.Items)-1].Key)
	}
}

// offsetHeld evaluates a condition on a stream's next offset from the revisions of the two messages
// around the operand. Messages that retention has removed count as older than the Read.
func (tx *Tx) offsetHeld(c model.Compare) (bool, error) {
	next := max(c.Number, 1) - 1
	for ; next <= c.Number; next++ {
		page, err := tx.db.ReadStream(tx.ctx, string(c.Key),
			model.StreamReadOptions{Offset: next, SkipRemoved: true, Limit: 1, Level: tx.level()})
		if err != nil {
			return false, err
		}
		if next >= page.Info.First && (len(page.Messages) == 0 || page.Messages[0].Revision > tx.revision) {
			break
		}
	}
	return holdsForNumber(c, next), nil
}

// holdsForNumber applies the operator and the operand of c to n.
func holdsForNumber(c model.Compare, n uint64) bool {
	c.Target = kvop.TargetVersion
	return kvop.Holds(c, model.Item{Version: n}, true)
}
