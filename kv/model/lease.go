package model

import (
	"errors"
	"fmt"
	"time"
)

// The bounds of a lease's TTL. A longer TTL is refused, a shorter one too.
const (
	MinLeaseTTL = time.Second
	MaxLeaseTTL = 9_000_000_000 * time.Second
)

const (
	// MaxLeaseKeys is how many keys a lease can have: they are deleted in one step.
	MaxLeaseKeys = 1 << 17
	// MaxRenewals is how many leases can be renewed in one call.
	MaxRenewals = 1 << 14
	// MaxSessionWrites is how many writes of a session can be under way at a time.
	MaxSessionWrites = 1 << 10
	// MaxSessionReadBytes bounds what the reads of a transaction in a session return, because its
	// result is kept. It counts as MaxTxnReadBytes does.
	MaxSessionReadBytes = 64 << 10
)

var (
	// ErrLeaseNotFound: there is no such lease. It has expired, was revoked, or was never granted.
	ErrLeaseNotFound = errors.New("the lease does not exist")
	// ErrLeaseExists: a lease with this id has been granted already.
	ErrLeaseExists = errors.New("the lease exists already")
	// ErrSessionEnded: the session's lease does not exist any more, so that a write in the session is
	// refused.
	ErrSessionEnded = errors.New("the session has ended")
)

// LeaseID names a lease; 0 is none.
type LeaseID uint64

// LeaseStatus is a lease as a replica knows it.
type LeaseStatus struct {
	ID LeaseID
	// TTL is what was granted, and Left what is left of it, to about half a second.
	TTL, Left time.Duration
	// Keys are those bound to the lease, in order. A list of all leases leaves them out.
	Keys [][]byte
	// Owner is the user who granted the lease. It is empty if an embedding program granted it, if
	// there were no users, or below entry format 5. Only an embedded store reports it.
	Owner string
}

// PutOptions say how a key is set.
type PutOptions struct {
	// Lease is what the key is bound to: it is deleted when the lease expires or is revoked. 0 is
	// none, and takes a key that was bound to one off it.
	Lease LeaseID
}

// ValidateTTL says whether a lease may have a TTL, with an *InvalidError.
func ValidateTTL(ttl time.Duration) error {
	if ttl < MinLeaseTTL || ttl > MaxLeaseTTL {
		return &InvalidError{Field: "ttl", Problem: fmt.Sprintf("expected %v to %v, found %v", MinLeaseTTL, MaxLeaseTTL, ttl)}
	}
	return nil
}

// NoLease is the refusal of a request that names a lease which does not exist.
func NoLease(id LeaseID) *InvalidError {
	return &InvalidError{Field: "lease", Problem: fmt.Sprintf("%d does not exist: it has expired, was revoked or was never granted", id), Err: ErrLeaseNotFound}
}

// ValidateLease says whether a lease can have an id, with an *InvalidError.
func ValidateLease(id LeaseID) error {
	if id == 0 {
		return &InvalidError{Field: "lease", Problem: "expected an id, found 0"}
	}
	return nil
}

// ValidateLeases says whether leases can be renewed in one call, with an *InvalidError.
func ValidateLeases(ids []LeaseID) error {
	if len(ids) == 0 || len(ids) > MaxRenewals {
		return &InvalidError{Field: "leases", Problem: fmt.Sprintf("expected 1 to %d, found %d", MaxRenewals, len(ids))}
	}
	for _, id := range ids {
		if err := ValidateLease(id); err != nil {
			return err
		}
	}
	return nil
}
