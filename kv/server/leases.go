package server

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/api/backup/revisions"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/kv"
)

func grantOf(args *rpc.GrantArgs) session.Grant {
	g := session.Grant{HasOwner: args.HasOwner, Revival: args.Revival, Optional: args.Optional}
	if args.HasOwner {
		g.Owner.User = args.Owner
	}
	return g
}

func grant(ctx context.Context, r *service.Request, store *kv.Store, args *rpc.GrantArgs) error {
	if len(args.Owner) > kvlimit.MaxAccessNameBytes {
		return rpc.BadRequest("owner", "expected at most %d bytes, found %d",
			kvlimit.MaxAccessNameBytes, len(args.Owner))
	}
	r.Granted = kv.LeaseID(args.Lease)
	return store.GrantID(ctx, r.Granted, args.TTL)
}

func renew(ctx context.Context, store *kv.Store, ids []kv.LeaseID) (rpc.Message, error) {
	var gaps revisions.Gaps
	missing, err := store.KeepAliveAll(revisions.WithReport(ctx, &gaps), ids...)
	result := &rpc.RenewResult{}
	for _, gap := range gaps {
		result.Gaps = append(result.Gaps, rpc.Gap{Last: uint64(gap.Last), Floor: uint64(gap.Floor)})
	}
	for _, id := range missing {
		result.Missing = append(result.Missing, rpc.LeaseID{ID: uint64(id)})
	}
	return result, err
}

// leasePageItems is how many leases, or keys of a lease, a page has at most.
const leasePageItems = 1 << 15

// leases returns one lease with its keys, or the caller's leases without theirs.
func leases(ctx context.Context, r *service.Request, g service.Group, args *rpc.LeasesArgs) (_ rpc.Message, err error) {
	list := make([]kv.LeaseStatus, 1)
	more := false
	switch one := r.Op == service.OpInspectLease; {
	case one && args.Paged:
		lease, next, err := r.LeaseKeyPage(ctx, g, args.From, leasePageItems)
		if err != nil {
			return nil, err
		}
		list[0], more = lease.LeaseStatus, next != nil
	case one:
		list[0], err = r.InspectLease(ctx, g, true)
	case args.Paged:
		list, more, err = r.ListLeasesAfter(ctx, g, kv.LeaseID(args.After), leasePageItems)
	default:
		list, err = r.ListLeases(ctx, g)
	}
	result := &rpc.LeasesResult{Leases: make([]rpc.Lease, len(list)), More: more}
	for i, l := range list {
		out := rpc.Lease{ID: uint64(l.ID), TTL: l.TTL, Left: l.Left, Owner: l.Owner}
		for _, key := range l.Keys {
			out.Keys = append(out.Keys, rpc.LeaseKey{Key: key})
		}
		result.Leases[i] = out
	}
	return result, err
}
