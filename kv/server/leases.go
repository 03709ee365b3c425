package server

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/api/revisions"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

func grantOf(args *rpc.GrantArgs) session.Grant {
	g := session.Grant{HasOwner: args.HasOwner, Revival: args.Revival}
	if args.HasOwner {
		g.Owner.User = args.Owner
	}
	return g
}

func grant(ctx context.Context, r *service.Request, store *kv.Store, args *rpc.GrantArgs) error {
	if len(args.Owner) > access.MaxNameBytes {
		return rpc.BadRequest("owner", "expected at most %d bytes, found %d", access.MaxNameBytes, len(args.Owner))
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

// leases returns one lease with its keys, or the caller's leases without theirs.
func leases(ctx context.Context, r *service.Request, g service.Group) (_ rpc.Message, err error) {
	list := make([]kv.LeaseStatus, 1)
	if r.Op == service.OpInspectLease {
		list[0], err = r.InspectLease(ctx, g, true)
	} else {
		list, err = r.ListLeases(ctx, g)
	}
	result := &rpc.LeasesResult{Leases: make([]rpc.Lease, len(list))}
	for i, l := range list {
		out := rpc.Lease{ID: uint64(l.ID), TTL: l.TTL, Left: l.Left, Owner: l.Owner}
		for _, key := range l.Keys {
			out.Keys = append(out.Keys, rpc.LeaseKey{Key: key})
		}
		result.Leases[i] = out
	}
	return result, err
}
