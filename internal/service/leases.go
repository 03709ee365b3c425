package service

import (
	"context"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/rights"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// checkLeases fails unless the caller may use the leases that a request names.
func (s *Service) checkLeases(ctx context.Context, r *Request, g Group) error {
	if r.Op != OpRevoke || r.user == nil || r.user.Allows(access.Write, g.Name, nil, nil) {
		return nil
	}
	lease, err := g.Store.LeaseStatus(ctx, r.Lease)
	if err == nil && slices.ContainsFunc(lease.Keys, func(key []byte) bool { return !r.user.AllowsKey(access.Write, g.Name, key) }) {
		err = rights.Denied("the user %s may not revoke the lease %d", r.user.Name, r.Lease)
	}
	return err
}

// InspectLease is the call of OpInspectLease. It returns the lease's keys only if asked to.
func (r *Request) InspectLease(ctx context.Context, g Group, withKeys bool) (model.LeaseStatus, error) {
	lease, err := g.Store.LeaseStatus(ctx, r.Lease)
	if !withKeys {
		lease.Keys = nil
	}
	if r.user != nil && slices.ContainsFunc(lease.Keys, func(key []byte) bool { return !r.user.AllowsKey(access.Read, g.Name, key) }) {
		err = rights.Denied("the user %s may not inspect the lease %d", r.user.Name, r.Lease)
	}
	return lease, err
}

// ListLeases is the call of OpListLeases.
func (r *Request) ListLeases(ctx context.Context, g Group) ([]kv.LeaseStatus, error) {
	return g.Store.Leases(ctx)
}
