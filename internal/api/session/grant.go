package session

import "context"

// Owner is the user for whom a lease is granted.
type Owner struct {
	// User is empty if the lease has no owner.
	User string
	// MaxLeases refuses the grant if the user already has this many leases. 0 means no limit.
	MaxLeases uint32
}

// LastSequence is above the sequence of any write of a session.
const LastSequence = 1 << 62

// Grant has the options of a new lease that the public GrantID has no parameters for.
type Grant struct {
	Owner Owner
	// HasOwner asks a port to use Owner, even an empty one, instead of the caller.
	HasOwner bool
	// Revival is set if the lease may once have been a session. Its results are lost, so the grant
	// acknowledges all writes below LastSequence.
	Revival bool
	// Essential is set for a lease that a full node must grant: its own session, which forwards deletes, and that of
	// its consumers, which remove their backlog.
	Essential bool
	// Optional is set for the session of writes that can do without one. It never takes the last lease of a user's
	// quota, which another process of the user may need.
	Optional bool
}

type grantKey struct{}

// WithGrant returns a context for GrantID.
func WithGrant(ctx context.Context, g Grant) context.Context {
	return context.WithValue(ctx, grantKey{}, g)
}

// GrantOf returns what WithGrant has set, or the zero Grant.
func GrantOf(ctx context.Context) Grant {
	g, _ := ctx.Value(grantKey{}).(Grant)
	return g
}
