package model

import (
	"errors"
	"time"
)

// MaxLeaseTTL is the maximum TTL of a lease. The minimum is one second.
const MaxLeaseTTL = 9_000_000_000 * time.Second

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
