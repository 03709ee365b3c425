package paging

import (
	"context"
	"time"
)

// A range delete that is too large to be atomic takes small steps, because other requests wait for each step.
//
// A step has one of these numbers of keys. Nothing in a store's history marks the steps of one delete, so package undo
// recognizes them by their size. The numbers are primes, which other deletes seldom hit.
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
