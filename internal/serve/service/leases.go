package service

import (
	"context"
	"iter"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/budget"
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
func (r *Request) owns(owner string, keys iter.Seq[[]byte]) (owns, empty bool) {
	if owner != "" {
		return owner == r.user.Name, false
	}
	empty = true
	for key := range keys {
		if empty = false; r.user.AllowsKey(access.Write, r.Group, key) {
			return true, false
		}
	}
	return empty, empty
}

func (r *Request) notOwn(id model.LeaseID) error {
	return rights.Denied("the user %s may not use the lease %d, which is another user's or has another user's keys",
		r.user.Name, id)
}

// checkLeases fails unless the caller may use the leases that a write names. It sets
// r.Session.Tenant, so that the entry is refused if they change before it is applied.
func (s *Service) checkLeases(ctx context.Context, r *Request, g Group) error {
	r.Session.Tenant = session.Tenant{}
	if g.Store == nil || !r.tenant(access.Write) || !r.writes() {
		return nil
	}
	if r.Session.ID == 0 && !slices.ContainsFunc(r.Needs(), func(n rights.Need) bool { return n.Lease != 0 }) {
		return nil
	}
	certain, err := r.decideLeases(kvmachine.Of(g.Replica))
	if !certain || r.Op == OpRevoke { // A revocation depends on all keys.
		if err := s.waitForLevelUnlessBehind(ctx, g, kv.Linearizable); err != nil {
			return err
		}
		_, err = r.decideLeases(kvmachine.Of(g.Replica))
	}
	if err != nil {
		return err
	}
	tenant, allowed := session.Tenant{User: r.user.Name}, true
	if r.Op == OpRevoke {
		mayWrite := func(key []byte) bool { return r.user.AllowsKey(access.Write, r.Group, key) }
		if tenant.Keys, allowed = kvmachine.LeaseDigest(kvmachine.Of(g.Replica), r.Lease, mayWrite); !allowed {
			return r.notOwn(r.Lease)
		}
	}
	if g.Replica.Format() >= kvmachine.FormatOwners {
		r.Session.Tenant = tenant
	}
	return nil
}

// decideLeases fails unless the request's leases count as the caller's in a machine. The decision is
// certain if it stands even though the machine may be behind. The store reports a missing lease.
func (r *Request) decideLeases(m *kvmachine.Machine) (certain bool, err error) {
	certain = true
	use := func(id model.LeaseID, asSession bool) {
		if id == 0 || err != nil {
			return
		}
		owner, found := kvmachine.LeaseOwner(m, id)
		owns, empty := r.owns(owner, kvmachine.LeaseKeys(m, id))
		if !owns {
			err = r.notOwn(id)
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
func (r *Request) allowedGrant() session.Grant {
	if r.user == nil || r.Grant.HasOwner && r.user.Has(access.Admin, r.Group) {
		return r.Grant
	}
	caller := session.Owner{User: r.user.Name, MaxLeases: r.user.Quota.MaxLeases}
	return session.Grant{Owner: caller, HasOwner: true, Revival: r.Grant.Revival}
}

// InspectLease is the call of OpInspectLease. It returns the lease's keys only if asked to.
func (r *Request) InspectLease(ctx context.Context, g Group, withKeys bool) (lease model.LeaseStatus, err error) {
	if withKeys {
		lease, err = g.Store.LeaseStatus(ctx, r.Lease)
	} else if _, err = g.Store.View(ctx, kv.GetOptions{}); err == nil { // View makes the read linearizable.
		lease, _, _, err = kvmachine.LeaseSummary(kvmachine.Of(g.Replica), r.Lease)
	}
	if err != nil || !r.tenant(access.Write) || !r.tenant(access.Read) {
		return lease, err
	}
	keys := slices.Values(lease.Keys)
	if !withKeys {
		keys = kvmachine.LeaseKeys(kvmachine.Of(g.Replica), r.Lease)
	}
	if owns, _ := r.owns(lease.Owner, keys); !owns || r.hidesAny(slices.Values(lease.Keys)) {
		return model.LeaseStatus{}, r.notOwn(r.Lease)
	}
	return lease, nil
}

// ListLeases is the call of OpListLeases. A tenant sees only its own.
func (r *Request) ListLeases(ctx context.Context, g Group) (all []model.LeaseStatus, err error) {
	if r.Level == nil {
		all, err = g.Store.Leases(ctx)
	} else { // Do has reached the level.
		all, err = budget.Load(ctx, r.Hold, func() ([]model.LeaseStatus, error) {
			all := kvmachine.Of(g.Replica).Leases()
			r.Hold.Charge(len(all), 0)
			return all, nil
		})
	}
	if err != nil || !r.tenant(access.Write) || !r.tenant(access.Read) {
		return all, err
	}
	return slices.DeleteFunc(all, func(l model.LeaseStatus) bool {
		owns, empty := r.owns(l.Owner, kvmachine.LeaseKeys(kvmachine.Of(g.Replica), l.ID))
		return !owns || empty
	}), nil
}
