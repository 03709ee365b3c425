package service

import (
	"cmp"
	"context"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/inspect"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/lockqueue"
	"github.com/ledgerkv/ledgerkv/internal/store/errcode"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

var keyKinds = map[rights.Extent]rpc.KeyKind{
	rights.OfKey: rpc.OneKey, rights.OfRange: rpc.KeyRange, rights.OfStream: rpc.OneStream,
}

// noteActivity records a finished request in the tables of package inspect.
func (s *Service) noteActivity(r *Request, err error) {
	if a := &s.opts.Monitor.Activity; a.Sampling() && !r.Op.has(diagnostic) && !isRedirect(err) {
		var accesses []inspect.Access
		for _, n := range r.Needs() {
			key, _, extent := n.Extent()
			if kind, named := keyKinds[extent]; named {
				accesses = append(accesses, inspect.NewAccess(key, kind, n.Right == access.Write))
			}
		}
		a.Count(r.Group, r.client(), r.Invalid == nil && r.Writes(), accesses)
	}
	if err != nil || (r.Op != OpGrant && r.Op != OpRenew) {
		return
	}
	if r.Granted != 0 {
		s.opts.Monitor.Holders.NoteClient(r.Group, r.Granted, r.client())
	}
	if g := s.groupOf(r); g.Store != nil {
		for _, id := range r.Leases {
			if _, exists := kvmachine.LeaseOwner(kvmachine.Of(g.Replica), id); exists {
				s.opts.Monitor.Holders.NoteClient(r.Group, id, r.client())
			}
		}
	}
}

// isRedirect reports whether the client will repeat the request at another node, which counts it.
func isRedirect(err error) bool { return errcode.Of(err) == rpc.CodeNotLeader }

func (r *Request) client() rpc.Client {
	c := rpc.Client{Port: r.Port.String(), Address: r.Address, User: r.User()}
	if r.Process != nil {
		c.Process = *r.Process
	}
	return c
}

// ListLocks is the call of OpLocks. It lists the locks of this replica of which the caller may read all
// keys, with what this node knows about their waiters.
func (s *Service) ListLocks(ctx context.Context, r *Request, g Group, a *rpc.LocksArgs) (*rpc.LocksResult, error) {
	ctx = budget.Unlimited(ctx) // It keeps none of the small pages that it reads.
	var unread error
	leased := func(yield func(model.LeaseID, []byte) bool) {
		var all []model.LeaseStatus
		all, unread = kvmachine.CurrentLeases(ctx, g.machines())
		for _, l := range all {
			for from := []byte{}; from != nil && unread == nil; {
				var keys [][]byte
				keys, from, unread = g.leaseKeyPage(l.ID, from, kvlimit.MaxLeaseKeys, leaseKeyBytes)
				for _, key := range keys {
					if !yield(l.ID, key) {
						return
					}
				}
			}
		}
	}
	visible := func(q lockqueue.Queue) bool {
		return r.user == nil || r.user.Allows(access.Read, r.Group, []byte(q), model.PrefixEnd([]byte(q)))
	}
	result, err := inspect.ListLocks(ctx, g.Store, leased, visible, a)
	if err := cmp.Or(unread, err); err != nil {
		return nil, err
	}
	for _, l := range result.Locks {
		for i := range l.Waiters {
			s.describeWaiter(r, g, &l.Waiters[i])
		}
	}
	return result, nil
}

// DescribeHolders is the call of OpHolders.
func (s *Service) DescribeHolders(
	ctx context.Context, r *Request, g Group, a *rpc.HoldersArgs,
) (_ *rpc.HoldersResult, err error) {
	ctx = budget.Unlimited(ctx) // It keeps none of the small pages that it reads.
	waiters := make([]rpc.Waiter, len(a.Keys))
	for i, k := range a.Keys {
		if waiters[i], err = inspect.ReadWaiter(ctx, g.Store, k.Key); err != nil {
			return nil, err
		}
		s.describeWaiter(r, g, &waiters[i])
	}
	return &rpc.HoldersResult{Waiters: waiters}, nil
}

func (s *Service) describeWaiter(r *Request, g Group, w *rpc.Waiter) {
	s.opts.Monitor.Holders.Describe(r.Group, w)
	if w.Client.User == "" {
		w.Client.User, _ = kvmachine.LeaseOwner(kvmachine.Of(g.Replica), model.LeaseID(w.Lease))
	}
}
