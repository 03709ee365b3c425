package session

import "context"

// Write is a write of a session.
type Write struct {
	// ID is the session's, 0 for none.
	ID uint64
	// Sequence numbers the session's writes from 1. A retry has the same number.
	Sequence uint64
	// Acknowledged is the lowest sequence that the client has no answer to.
	Acknowledged uint64
	// Allowed is one more than the version of the access state (package kv/access) that authorized
	// the write. The write is refused if there is a newer version when it is applied. 0 means that
	// the writer is unrestricted.
	Allowed uint64
	// Tenant is set if the write uses leases, and its user is limited to its own.
	Tenant Tenant
}

// Tenant is what a node relied on when it let a user use leases.
type Tenant struct {
	// User must be the owner of each lease that has one.
	User string
	// Keys is the digest of the keys that a lease must have to be revoked.
	Keys [32]byte
}

// Key is the context key whose value is the *Write.
type Key struct{}

// writing is the context of a write. It takes one allocation, where context.WithValue takes two.
type writing struct {
	context.Context
	write Write
}

// Value returns the write for Key.
func (w *writing) Value(k any) any {
	if _, ok := k.(Key); ok {
		return &w.write
	}
	return w.Context.Value(k)
}

// With returns a context for a write of a session.
func With(ctx context.Context, w Write) context.Context { return &writing{ctx, w} }

// Of returns the write that a context is for. Its ID is 0 if there is no session.
func Of(ctx context.Context) Write {
	if w, ok := ctx.Value(Key{}).(*Write); ok {
		return *w
	}
	return Write{}
}
