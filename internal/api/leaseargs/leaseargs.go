package leaseargs

import (
	"fmt"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// NotFound returns the error for a request that names a missing lease.
func NotFound(id model.LeaseID) *model.InvalidError {
	return &model.InvalidError{
		Field:   "lease",
		Problem: fmt.Sprintf("%d does not exist: it has expired, was revoked or was never granted", id),
		Err:     model.ErrLeaseNotFound,
	}
}

// Validate returns a *model.InvalidError if id is 0.
func Validate(id model.LeaseID) error {
	if id == 0 {
		return &model.InvalidError{Field: "lease", Problem: "expected an id, found 0"}
	}
	return nil
}

// ValidateAll returns a *model.InvalidError unless ids has 1 to model.MaxRenewals nonzero IDs.
func ValidateAll(ids []model.LeaseID) error {
	if len(ids) == 0 || len(ids) > model.MaxRenewals {
		problem := fmt.Sprintf("expected 1 to %d, found %d", model.MaxRenewals, len(ids))
		return &model.InvalidError{Field: "leases", Problem: problem}
	}
	for _, id := range ids {
		if err := Validate(id); err != nil {
			return err
		}
	}
	return nil
}
