package service

import (
	"cmp"
	"context"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// leaseKeyBytes ends a page of a lease's keys, so that it fits in a frame.
const leaseKeyBytes = 8 << 20

// LeaseKeyPage is InspectLease for at most limit keys, from a key on. next is the first key that is left
// out, or nil.
func (r *Request) LeaseKeyPage(
	ctx context.Context, g Group, from []byte, limit int,
) (lease kvmachine.CountedLease, next []byte, err error) {
	if _, err := g.Store.View(ctx, kv.GetOptions{}); err != nil { // View makes the read linearizable.
		return lease, nil, err
	}
	keys, err := budget.Load(ctx, r.Hold, func() (keys [][]byte, err error) {
		keys, next, err = g.leaseKeyPage(r.Lease, from, limit, min(leaseKeyBytes, r.Hold.PageBytes()))
		for _, key := range keys {
			r.Hold.Charge(1, len(key))
		}
		return keys, err
	})
	if err != nil {
		return lease, nil, err
	}
	// This comes second, so that a lease that has just ended is not shown without keys.
	lease, err = kvmachine.CurrentLease(ctx, g.machines(), r.Lease)
	if err != nil {
		return kvmachine.CountedLease{}, nil, err
	}
	lease.Keys = keys
	if !r.tenant(access.Write) || !r.tenant(access.Read) {
		return lease, next, nil
	}
	if owns, _, err := r.owns(g, r.Lease, lease.Owner); !owns {
		return kvmachine.CountedLease{}, nil, cmp.Or(err, r.notOwn(r.Lease))
	}
	// The page is checked as well, because its keys may have left the lease since.
	shown := keys
	if next != nil {
		shown = append(slices.Clip(keys), next)
	}
	if hidden, err := g.anyLeaseKey(r.Lease, r.hides); err != nil || hidden || slices.ContainsFunc(shown, r.hides) {
		return kvmachine.CountedLease{}, nil, cmp.Or(err, r.notOwn(r.Lease))
	}
	return lease, next, nil
}

// leaseKeyPage is kvmachine.LeaseKeyPage for the current machine.
func (g Group) leaseKeyPage(
	id model.LeaseID, from []byte, limit, maxBytes int,
) (keys [][]byte, next []byte, err error) {
	keys, err = kvmachine.Read(g.machines(), func(m *kvmachine.Machine) (page [][]byte, err error) {
		page, next, err = kvmachine.LeaseKeyPage(m, id, from, limit, maxBytes)
		return page, err
	})
	return keys, next, err
}

// hides reports whether a tenant has no right on a key.
func (r *Request) hides(key []byte) bool {
	return !r.user.AllowsKey(access.Read|access.Write, r.Group, key)
}

// ListLeasesAfter is ListLeases for the first limit leases with an ID above after.
func (r *Request) ListLeasesAfter(
	ctx context.Context, g Group, after model.LeaseID, limit int,
) (leases []model.LeaseStatus, more bool, err error) {
	if r.Level == nil { // Otherwise Do has reached the level.
		if _, err := g.Store.View(ctx, kv.GetOptions{}); err != nil {
			return nil, false, err
		}
	}
	page, err := budget.Load(ctx, r.Hold, func() ([]kvmachine.CountedLease, error) {
		page, err := r.LeasePage(ctx, g, after, limit+1)
		r.Hold.Charge(len(page), 0)
		return page, err
	})
	for _, l := range page[:min(len(page), limit)] {
		leases = append(leases, l.LeaseStatus)
	}
	return leases, len(page) > limit, err
}
