package service

import (
	"context"
	"iter"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/budget"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// leaseKeyBytes ends a page of a lease's keys, so that it fits in a frame and in the smallest budget.
const leaseKeyBytes = 8 << 20

// LeaseKeyPage is InspectLease for at most limit keys, from a key on. next is the first key that is left
// out, or nil.
func (r *Request) LeaseKeyPage(
	ctx context.Context, g Group, from []byte, limit int,
) (lease kvmachine.CountedLease, next []byte, err error) {
	if _, err := g.Store.View(ctx, kv.GetOptions{}); err != nil { // View makes the read linearizable.
		return lease, nil, err
	}
	m := kvmachine.Of(g.Replica)
	keys, err := budget.Load(ctx, r.Hold, func() (keys [][]byte, _ error) {
		keys, next = kvmachine.LeaseKeyPage(m, r.Lease, from, limit, leaseKeyBytes)
		for _, key := range keys {
			r.Hold.Charge(1, len(key))
		}
		return keys, nil
	})
	if err != nil {
		return lease, nil, err
	}
	// This comes second, so that a lease that has just ended is not shown without keys.
	lease.LeaseStatus, lease.KeyCount, _, err = kvmachine.LeaseSummary(m, r.Lease)
	if err != nil {
		return kvmachine.CountedLease{}, nil, err
	}
	lease.Keys = keys
	if !r.tenant(access.Write) || !r.tenant(access.Read) {
		return lease, next, nil
	}
	// The page is checked as well, because its keys may have left the lease since.
	shown := slices.Values(keys)
	if next != nil {
		shown = slices.Values(append(slices.Clip(keys), next))
	}
	owns, _ := r.owns(lease.Owner, kvmachine.LeaseKeys(m, r.Lease))
	if !owns || r.hidesAny(kvmachine.LeaseKeys(m, r.Lease)) || r.hidesAny(shown) {
		return kvmachine.CountedLease{}, nil, r.notOwn(r.Lease)
	}
	return lease, next, nil
}

// hidesAny reports whether a tenant has no right on one of the keys.
func (r *Request) hidesAny(keys iter.Seq[[]byte]) bool {
	for key := range keys {
		if !r.user.AllowsKey(access.Read|access.Write, r.Group, key) {
			return true
		}
	}
	return false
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
		page := r.LeasePage(g, after, limit+1)
		r.Hold.Charge(len(page), 0)
		return page, nil
	})
	for _, l := range page[:min(len(page), limit)] {
		leases = append(leases, l.LeaseStatus)
	}
	return leases, len(page) > limit, err
}
