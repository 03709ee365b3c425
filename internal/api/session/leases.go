package session

import (
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// LeaseNotFound returns the error for a request that names a missing lease.
func LeaseNotFound(id model.LeaseID) *model.InvalidError {
	return &model.InvalidError{
		Field:   "lease",
		Problem: fmt.Sprintf("%d does not exist: it has expired, was revoked or was never granted", id),
		Err:     model.ErrLeaseNotFound,
	}
}

// ValidateLease returns a *model.InvalidError if id is 0.
func ValidateLease(id model.LeaseID) error {
	if id == 0 {
		return &model.InvalidError{Field: "lease", Problem: "expected an id, found 0"}
	}
	return nil
}

// ValidateLeases returns a *model.InvalidError unless ids has 1 to kvlimit.MaxRenewals nonzero IDs.
func ValidateLeases(ids []model.LeaseID) error {
	if len(ids) == 0 || len(ids) > kvlimit.MaxRenewals {
		problem := fmt.Sprintf("expected 1 to %d, found %d", kvlimit.MaxRenewals, len(ids))
		return &model.InvalidError{Field: "leases", Problem: problem}
	}
	for _, id := range ids {
		if err := ValidateLease(id); err != nil {
			return err
		}
	}
	return nil
}

// ValidateTTL returns a *model.InvalidError if ttl is below kvlimit.MinLeaseTTL or above model.MaxLeaseTTL.
func ValidateTTL(ttl time.Duration) error {
	if ttl < kvlimit.MinLeaseTTL || ttl > model.MaxLeaseTTL {
		return &model.InvalidError{
			Field:   "ttl",
			Problem: fmt.Sprintf("expected %v to %v, found %v", kvlimit.MinLeaseTTL, model.MaxLeaseTTL, ttl),
		}
	}
	return nil
}
