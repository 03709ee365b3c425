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

// HasTimeForSmallSteps reports whether less than half of the time from began to the deadline of ctx has passed.
// Each step costs a commit, so over a slow link small steps could miss a deadline that full ones would meet.
func HasTimeForSmallSteps(ctx context.Context, began time.Time) bool {
	deadline, limited := ctx.Deadline()
	return !limited || time.Since(began) < time.Until(deadline)
}
