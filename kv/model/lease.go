package model

import (
	"errors"
	"fmt"
	"time"
)

// The minimum and maximum TTL of a lease.
const (
	MinLeaseTTL = time.Second
	MaxLeaseTTL = 9_000_000_000 * time.Second
)

const (
	// MaxLeaseKeys limits the number of keys attached to a lease. When the lease ends, its keys are
	// all deleted at once.
	MaxLeaseKeys = 1 << 17
	// MaxRenewals is how many leases can be renewed in one call.
	MaxRenewals = 1 << 14
	// MaxSessionWrites limits the number of writes that a session (coord.Session) can have in
	// progress. Further writes wait for the oldest write to finish.
	MaxSessionWrites = 1 << 10
	// MaxSessionReadBytes limits the size of the items that a transaction returns, if the
	// transaction writes and runs in a session. It applies instead of [MaxTxnReadBytes], even if
	// the transaction has only one get. The limit is small because the store keeps the result, in
	// case the session resends the transaction.
	MaxSessionReadBytes = 64 << 10
)

var (
	// ErrLeaseNotFound means that the lease has expired, was revoked, or was never granted.
	ErrLeaseNotFound = errors.New("the lease does not exist")
	// ErrLeaseExists means that a lease with this ID already exists.
	ErrLeaseExists = errors.New("the lease exists already")
	// ErrSessionEnded means that the caller's session has ended. The locks and elections of package
	// coord keep a key for each participant. They also return this error if the caller's key was
	// deleted.
	ErrSessionEnded = errors.New("the session has ended")
)

// LeaseID identifies a lease. 0 means no lease.
type LeaseID uint64

// LeaseStatus describes a lease.
type LeaseStatus struct {
	ID LeaseID
	// TTL is the granted time to live. Left is the remaining time, accurate to about half a second.
	TTL, Left time.Duration
	// Keys are the keys attached to the lease, sorted. kv.Store.Leases and client.Client.Leases
	// leave Keys empty.
	Keys [][]byte
	// Owner is the user who granted the lease. It is empty if the lease was granted through an
	// embedded store, before authentication was enabled, or while the entry format
	// (docs/operations/upgrading.md) was below 5.
	Owner string
}

// PutOptions are the options of a put.
type PutOptions struct {
	// Lease attaches the key to a lease, so that the key is deleted when the lease expires or is
	// revoked. If Lease is 0, the put detaches the key from its current lease.
	Lease LeaseID
}

// ValidateTTL returns an *InvalidError if ttl is below [MinLeaseTTL] or above [MaxLeaseTTL].
func ValidateTTL(ttl time.Duration) error {
	if ttl < MinLeaseTTL || ttl > MaxLeaseTTL {
		return &InvalidError{
			Field:   "ttl",
			Problem: fmt.Sprintf("expected %v to %v, found %v", MinLeaseTTL, MaxLeaseTTL, ttl),
		}
	}
	return nil
}
