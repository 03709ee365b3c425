package service

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A tenant is a user who may not write all keys of a store. These rules keep tenants apart:
//
//   - A tenant may renew, inspect, revoke, attach keys to, or write in the session of its own leases.
//   - A lease without an owner counts as its own if the tenant may write one of its keys, or if it has
//     none. Such an empty lease is not listed, so only its holder knows its ID.
//   - Revoking needs the right to write all keys of the lease, and listing them a right on each.

// tenant reports whether the caller lacks a right on some keys of the request's group.
func (r *Request) tenant(right access.Right) bool {
	return r.user != nil && !r.user.Allows(right, r.Group, nil, nil)
}

// owns reports whether a lease counts as the caller's. With empty, that is only because it has
// neither an owner nor keys.
func (r *Request) owns(g Group, id model.LeaseID, owner string) (owns, empty bool, err error) {
	if owner != "" {
		return owner == r.user.Name, false, nil
	}
	empty = true
	writable, err := g.anyLeaseKey(id, func(key []byte) bool {
		empty = false
		return r.user.AllowsKey(access.Write, r.Group, key)
	})
	if err != nil {
		return false, false, err
	}
	return writable || empty, empty, nil
}

// machines returns the group as kvmachine.Read takes it.
func (g Group) machines() kvmachine.Group { return kvmachine.Group{Group: g.Replica} }

// anyLeaseKey reports whether one of a lease's keys matches. match must not keep the key.
func (g Group) anyLeaseKey(id model.LeaseID, match func(key []byte) bool) (bool, error) {
	return kvmachine.Read(g.machines(), func(m *kvmachine.Machine) (found bool, err error) {
		err = kvmachine.LeaseKeys(m, id, nil, func(key []byte) bool {
			found = match(key)
			return !found
		})
		return found, err
	})
}

// lists reports whether a tenant's listings include a lease.
func (r *Request) lists(g Group, l model.LeaseStatus) (bool, error) {
	owns, empty, err := r.owns(g, l.ID, l.Owner)
	return owns && !empty, err
}

func (r *Request) notOwn(id model.LeaseID) error {
	return rights.Denied("the user %s may not use the lease %d, which is another user's or has another user's keys",
		r.user.Name, id)
}

// checkLeases fails unless the caller may use the leases that a write names. It sets
// r.Session.Tenant, so that the entry is refused if they change before it is applied.
func (s *Service) checkLeases(ctx context.Context, r *Request, g Group) error {
	r.Session.Tenant = session.Tenant{}
	if g.Store == nil || !r.tenant(access.Write) || !r.Writes() {
		return nil
	}
	if r.Session.ID == 0 && !slices.ContainsFunc(r.Needs(), func(n rights.Need) bool { return n.Lease != 0 }) {
		return nil
	}
	certain, err := r.decideLeases(ctx, g)
	if !certain || r.Op == OpRevoke { // A revocation depends on all keys.
		if err := s.waitForLevelUnlessBehind(ctx, g, kv.Linearizable); err != nil {
			return err
		}
		_, err = r.decideLeases(ctx, g)
	}
	if err != nil {
		return err
	}
	tenant := session.Tenant{User: r.user.Name}
	if r.Op == OpRevoke {
		mayWrite := func(key []byte) bool { return r.user.AllowsKey(access.Write, r.Group, key) }
		allowed, err := kvmachine.ReadLeases(ctx, g.machines(), func(m *kvmachine.Machine) (ok bool, err error) {
			tenant.Keys, ok, err = kvmachine.LeaseDigest(m, r.Lease, mayWrite)
			return ok, err
		})
		if !allowed {
			return cmp.Or(err, r.notOwn(r.Lease))
		}
	}
	r.Session.Tenant = tenant
	return nil
}

// decideLeases fails unless the request's leases count as the caller's on this replica. The decision is
// certain if it stands even though the replica may be behind. The store reports a missing lease.
func (r *Request) decideLeases(ctx context.Context, g Group) (certain bool, err error) {
	certain = true
	use := func(id model.LeaseID, asSession bool) {
		if id == 0 || err != nil {
			return
		}
		lease, failure := kvmachine.CurrentLease(ctx, g.machines(), id)
		found := failure == nil
		if !found && !errors.Is(failure, model.ErrLeaseNotFound) {
			err = failure
			return
		}
		owns, empty, failure := r.owns(g, id, lease.Owner)
		if !owns {
			err = cmp.Or(failure, r.notOwn(id))
		}
		// Sessions usually have no keys, and their writes can't reach any.
		certain = certain && found && owns && (!empty || asSession)
	}
	use(model.LeaseID(r.Session.ID), true)
	for _, n := range r.Needs() {
		use(n.Lease, false)
	}
	return certain, err
}

// allowedGrant returns the options of a new lease. It belongs to the caller, but an administrator may
// name another owner, as a restore does.
func (r *Request) allowedGrant() (session.Grant, error) {
	if r.user == nil || (r.Grant.HasOwner && r.user.Has(access.Admin, r.Group)) {
		return r.Grant, nil
	}
	caller := session.Owner{User: r.user.Name, MaxLeases: r.user.Quota.MaxLeases}
	if r.Grant.Optional && caller.MaxLeases > 0 {
		if caller.MaxLeases == 1 { // One less would mean no limit.
			return session.Grant{}, &model.InvalidError{Field: "lease", Err: model.ErrQuota,
				Problem: "the only lease of a quota is kept for a request that needs it"}
		}
		caller.MaxLeases--
	}
	return session.Grant{Owner: caller, HasOwner: true, Revival: r.Grant.Revival}, nil
}

// InspectLease is the call of OpInspectLease. It returns the lease's keys only if asked to.
func (r *Request) InspectLease(ctx context.Context, g Group, withKeys bool) (lease model.LeaseStatus, err error) {
	if withKeys {
		lease, err = g.Store.LeaseStatus(ctx, r.Lease)
	} else if _, err = g.Store.View(ctx, kv.GetOptions{}); err == nil { // View makes the read linearizable.
		var counted kvmachine.CountedLease
		counted, err = kvmachine.CurrentLease(ctx, g.machines(), r.Lease)
		lease = counted.LeaseStatus
	}
	if err != nil || !r.tenant(access.Write) || !r.tenant(access.Read) {
		return lease, err
	}
	if owns, _, err := r.owns(g, r.Lease, lease.Owner); !owns || slices.ContainsFunc(lease.Keys, r.hides) {
		return model.LeaseStatus{}, cmp.Or(err, r.notOwn(r.Lease))
	}
	return lease, nil
}

// ListLeases is the call of OpListLeases. A tenant sees only its own.
func (r *Request) ListLeases(ctx context.Context, g Group) (all []model.LeaseStatus, err error) {
	if r.Level == nil {
		all, err = g.Store.Leases(ctx)
	} else { // Do has reached the level.
		all, err = budget.Load(ctx, r.Hold, func() ([]model.LeaseStatus, error) {
			all, err := kvmachine.CurrentLeases(ctx, g.machines())
			r.Hold.Charge(len(all), 0)
			return all, err
		})
	}
	if err != nil || !r.tenant(access.Write) || !r.tenant(access.Read) {
		return all, err
	}
	own := all[:0]
	for _, l := range all {
		listed, err := r.lists(g, l)
		if err != nil {
			return nil, err
		}
		if listed {
			own = append(own, l)
		}
	}
	return own, nil
}
