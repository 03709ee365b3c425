package kvmachine

import (
	"bytes"
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// DeleteStepEnd returns the key before which the next small step of a delete of [from, to) should end, judging by
// what m has applied. It returns nil if the step should cover the whole range. began is the store's revision when the
// delete began. Safe from any goroutine.
func DeleteStepEnd(m *Machine, hold *budget.Hold, from, to []byte, began model.Revision) (end []byte, err error) {
	if isEmpty(from, to) {
		return nil, nil
	}
	err = m.inTurn(hold, func() error {
		view, err := m.view(model.Latest)
		if err != nil {
			return err
		}
		defer m.open.RUnlock()
		end, err = deleteStepEnd(view, from, to, began)
		return errors.Join(err, view.Close())
	})
	return end, err
}

func deleteStepEnd(view statemachine.View, from, to []byte, began model.Revision) (end []byte, err error) {
	var keys uint64
	size := 0
	hasOldKey, isFull := false, false
	err = view.Range(statemachine.RangeOptions{From: from, To: to}, func(item statemachine.Item) bool {
		if paging.IsDeleteStep(keys) && (end == nil || size <= paging.DeleteStepBytes) {
			end = bytes.Clone(item.Key)
		}
		isFull = keys == paging.DeleteStepKeys || (end != nil && size > paging.DeleteStepBytes)
		keys++
		size += len(item.Key) + len(item.Value)
		hasOldKey = hasOldKey || model.Revision(item.Create) <= began
		return !isFull
	})
	switch {
	case err != nil, !isFull:
		return nil, err
	case !hasOldKey:
		return nil, nil // Small steps might never catch up with the writer of these keys.
	}
	return end, nil
}
