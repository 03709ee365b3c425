package session

import "context"

// Owner is the user for whom a lease is granted.
type Owner struct {
	// User is empty if the lease has no owner.
	User string
	// MaxLeases refuses the grant if the user already has this many leases. 0 means no limit.
	MaxLeases uint32
}

type ownerKey struct{}

// WithOwner returns a context for granting a lease to a user.
func WithOwner(ctx context.Context, o Owner) context.Context {
	return context.WithValue(ctx, ownerKey{}, o)
}

// OwnerOf returns the owner that WithOwner has set, or the zero Owner.
func OwnerOf(ctx context.Context) Owner {
	o, _ := ctx.Value(ownerKey{}).(Owner)
	return o
}

// HasOwner reports whether ctx comes from WithOwner.
func HasOwner(ctx context.Context) bool { return ctx.Value(ownerKey{}) != nil }
