package txn

import (
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/once"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// commit sends the writes, on the condition that nothing that was read has changed. It returns the
// revision of the commit, or errConflict.
func (tx *Tx) commit() (model.Revision, error) {
	ops := append(tx.buffer.ops(), tx.appends...)
	if len(ops) > model.MaxOps {
		return 0, tooLarge("writes", model.MaxOps)
	}
	if len(ops) == 0 { // There is no new revision, so report the one that was read.
		return tx.revision, tx.checkRequired()
	}
	t := model.Txn{Compares: append(tx.unchanged(), tx.required...), Success: ops, Reservation: tx.reservation()}
	result, err := tx.db.Txn(once.Request(tx.ctx), t)
	switch {
	case errors.Is(err, model.ErrLeaseNotFound) && !errors.Is(err, once.ErrUncertain) && tx.lostGrant():
		return 0, errConflict
	case err != nil:
		return 0, err
	}
	if tx.contention.committed(&result); result.Succeeded {
		return result.Revision, nil
	}
	if err := tx.checkRequired(); err != nil {
		return 0, err
	}
	return 0, errConflict
}

// unchanged returns comparisons that hold if everything that an Update has read is still the same.
func (tx *Tx) unchanged() []model.Compare {
	if tx.readOnly {
		return nil
	}
	compares := make([]model.Compare, 0, tx.checks+1)
	for _, e := range tx.buffer.entries {
		if e.read {
			compares = append(compares, model.ModRevision(e.key).Equals(e.stored.ModRevision))
		}
	}
	for _, s := range tx.spans {
		// An insert or an update leaves a newer key. Without one, a delete lowers the count.
		if !s.countOnly {
			compares = append(compares, model.ModRevision(s.from).Less(tx.revision+1).ForRange(s.to))
		}
		compares = append(compares, model.Count(s.from, s.to).Equals(uint64(s.count)))
	}
	// A restore can replace an item with an older one. If it has lost any, it has lost the newest.
	if tx.newest.ModRevision != 0 && tx.checks < model.MaxOps {
		compares = append(compares, model.ModRevision(tx.newest.Key).Equals(tx.newest.ModRevision))
	}
	return compares
}

// checkRequired returns nil if the conditions of Require hold now, and ErrConditionFailed if they
// don't. If an Update's reads are outdated, it returns errConflict instead, because the reads and
// the conditions must see the same state.
func (tx *Tx) checkRequired() error {
	if len(tx.required) == 0 {
		return nil
	}
	result, err := tx.db.Txn(tx.ctx, model.If(tx.unchanged()...).Then(model.Nested(model.If(tx.required...))))
	switch {
	case err != nil:
		return err
	case !result.Succeeded:
		return errConflict
	case !result.Results[0].Txn.Succeeded:
		return fmt.Errorf("%w (the first is on %.200q)", ErrConditionFailed, tx.required[0].Key)
	}
	return nil
}
