package rpc

import (
	"time"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// GrantArgs grants a lease with an id of the client's choice.
type GrantArgs struct {
	Lease uint64
	TTL   time.Duration
	// HasOwner asks to grant the lease to Owner, or to nobody if that is empty, instead of the caller.
	// It is ignored unless the caller is an administrator.
	HasOwner bool
	Owner    string
	// Revival and Optional are as in session.Grant.
	Revival, Optional bool
}

// LeaseID is a lease in a list.
type LeaseID struct{ ID uint64 }

// RenewArgs renews leases for their full TTL.
type RenewArgs struct {
	Leases []LeaseID
	// Places are those of the lease, if there is only one.
	Places []Place
}

// RenewResult has the leases that don't exist, and the revisions that the store has skipped.
type RenewResult struct {
	Missing []LeaseID
	Gaps    []Gap
}

// Gap is a revisions.Gap.
type Gap struct{ Last, Floor uint64 }

// RevokeArgs ends a lease.
type RevokeArgs struct{ Lease uint64 }

// LeasesArgs asks for a lease with its keys, or, if it is 0, for all leases without theirs.
type LeasesArgs struct {
	Lease uint64
	// ReadLevel applies only to a request for all leases.
	model.ReadLevel
	// Paged accepts a part of the result: the leases with an ID above After, or the lease's keys from From on.
	Paged bool
	After uint64
	From  []byte
}

// LeasesResult has the leases asked for.
type LeasesResult struct {
	Leases []Lease
	// More reports that leases or keys follow the last one. It needs LeasesArgs.Paged.
	More bool
}

// Lease is a lease with its remaining TTL.
type Lease struct {
	ID        uint64
	TTL, Left time.Duration
	Keys      []LeaseKey
	Owner     string
}

// LeaseKey is a key bound to a lease.
type LeaseKey struct{ Key []byte }

func (g *GrantArgs) fields(c *codec) {
	number(c, &g.Lease)
	c.duration(&g.TTL)
	c.bool(&g.HasOwner)
	c.string(&g.Owner)
	c.bool(&g.Revival)
	c.bool(&g.Optional)
}

func (l *LeaseID) fields(c *codec)    { number(c, &l.ID) }
func (r *RevokeArgs) fields(c *codec) { number(c, &r.Lease) }

func (l *LeasesResult) fields(c *codec) {
	list(c, &l.Leases)
	c.bool(&l.More)
}

func (r *RenewArgs) fields(c *codec) {
	list(c, &r.Leases)
	list(c, &r.Places)
}

func (r *RenewResult) fields(c *codec) {
	list(c, &r.Missing)
	list(c, &r.Gaps)
}

func (g *Gap) fields(c *codec) {
	number(c, &g.Last)
	number(c, &g.Floor)
}

func (l *LeasesArgs) fields(c *codec) {
	number(c, &l.Lease)
	readLevel(c, &l.ReadLevel)
	c.bool(&l.Paged)
	number(c, &l.After)
	c.bytes(&l.From)
}

func (l *Lease) fields(c *codec) {
	number(c, &l.ID)
	c.duration(&l.TTL)
	c.duration(&l.Left)
	list(c, &l.Keys)
	c.string(&l.Owner)
}

func (l *LeaseKey) fields(c *codec) { c.bytes(&l.Key) }

// sessionWrite identifies a request as a write of a session.
type sessionWrite struct{ ID, Sequence, Acknowledged uint64 }

func (s *sessionWrite) fields(c *codec) {
	number(c, &s.ID)
	number(c, &s.Sequence)
	number(c, &s.Acknowledged)
}
