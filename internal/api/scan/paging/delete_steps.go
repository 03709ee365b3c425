package paging

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A range delete that is too large to be atomic takes small steps, because other requests wait for each step.
//
// A step has one of these numbers of keys. Nothing in a store's history marks a step that others follow, so package
// undo recognizes it by its size. The numbers are primes, which other deletes seldom hit.
const (
	// DeleteStepKeys is the usual size of a step.
	DeleteStepKeys = 1021
	// The smaller steps are for large values, which a replica reads as it deletes them.
	mediumDeleteStepKeys = 251
	leastDeleteStepKeys  = 61
)

// DeleteStepBytes limits the keys and values of a step, unless it has the smallest size.
const DeleteStepBytes = 4 << 20

// IsDeleteStep reports whether a step can have that many keys.
func IsDeleteStep(keys uint64) bool {
	return keys == DeleteStepKeys || keys == mediumDeleteStepKeys || keys == leastDeleteStepKeys
}

// DeletePace chooses between small and full steps. Each step costs a commit, so over a slow link small steps could miss
// a deadline that full ones would meet.
type DeletePace struct{ fullFrom time.Time }

// NewDeletePace allows small steps for half of the time until the deadline of ctx, if it has one.
func NewDeletePace(ctx context.Context) DeletePace {
	if deadline, limited := ctx.Deadline(); limited {
		return DeletePace{deadline.Add(-time.Until(deadline) / 2)}
	}
	return DeletePace{}
}

// AllowsSmallSteps reports whether the next step may be small.
func (p DeletePace) AllowsSmallSteps() bool {
	return p.fullFrom.IsZero() || time.Now().Before(p.fullFrom)
}

// Delete executes a range delete with remove, which deletes all keys or none. If they are too many, it takes steps.
func Delete(
	ctx context.Context, op model.Op, read func(context.Context, model.RangeOptions) (model.RangeResult, error),
	remove func(context.Context, model.Op) (model.DeleteResult, error),
) (model.DeleteResult, error) {
	sum, err := remove(ctx, op)
	if !errors.Is(err, model.ErrTooLarge) || errors.Is(err, once.ErrUncertain) || op.Validate() != nil {
		return sum, err
	}
	return DeleteInSteps(ctx, op, read, remove)
}

// DeleteInSteps is Delete for a range that is known to be large.
func DeleteInSteps(
	ctx context.Context, op model.Op, read func(context.Context, model.RangeOptions) (model.RangeResult, error),
	remove func(context.Context, model.Op) (model.DeleteResult, error),
) (sum model.DeleteResult, _ error) {
	from, to := op.Range.Bounds()
	pace := NewDeletePace(ctx)
	var began model.Revision
	limit := DeleteStepKeys
	for more := true; more; {
		var step model.DeleteResult
		page, err := read(ctx, model.RangeOptions{
			From: from, To: to, KeysOnly: true, Limit: limit, MaxBytes: kvlimit.MaxTxnReadBytes,
		})
		began = cmp.Or(began, page.Revision)
		limit = DeleteStepKeys
		if !slices.ContainsFunc(page.Items, func(item model.Item) bool { return item.CreateRevision <= began }) {
			limit = kvlimit.MaxDeleteKeys // Small steps might never catch up with the writer of these keys.
		}
		if !pace.AllowsSmallSteps() {
			limit = kvlimit.MaxDeleteKeys
		}
		end := to
		if more = page.More; more {
			end = append(page.Items[len(page.Items)-1].Key, 0)
		}
		if err == nil {
			step, err = remove(ctx, model.DeleteRange(from, end))
		}
		if err != nil && sum.Deleted > 0 {
			err = fmt.Errorf("%w: %d keys were removed: %w", once.ErrUncertain, sum.Deleted, fault.Reason(err))
		}
		if err != nil {
			return model.DeleteResult{}, err
		}
		sum.Revision, sum.Deleted, from = step.Revision, sum.Deleted+step.Deleted, end
	}
	return sum, nil
}
