package server

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/inspect"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/serve/overview"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// describeInspection is describe for the verbs of package inspect.
func describeInspection(r *service.Request, args rpc.Message) error {
	switch a := args.(type) {
	case *rpc.UsageArgs:
		r.From, r.To = model.RangeOptions{Prefix: a.Prefix}.Bounds()
		r.Level = new(model.Linearizable)
		return inspect.ValidateUsage(a)
	case *rpc.LocksArgs:
		r.Level = new(model.Linearizable)
		return cmp.Or(model.RangeOptions{Prefix: a.Prefix}.Validate(), model.RangeOptions{From: a.After}.Validate())
	case *rpc.HoldersArgs:
		if len(a.Keys) == 0 || len(a.Keys) > inspect.MaxHolders {
			return rpc.BadRequest("keys", "expected 1 to %d, found %d", inspect.MaxHolders, len(a.Keys))
		}
		var reads service.StoreTxn
		for _, k := range a.Keys {
			if err := model.ValidateKey(k.Key); err != nil {
				return err
			}
			reads.Success = append(reads.Success, model.Get(k.Key))
		}
		r.Txn = &reads
	case *rpc.DrainArgs:
		if r.Group != "" { // otherwise a right on one group could drain all
			return rpc.BadRequest(rpc.FieldGroup, "expected no group, as a whole node is drained")
		}
	}
	return nil
}

// inspect serves the verbs of package inspect.
func (s *Server) inspect(
	ctx context.Context, r *service.Request, g service.Group, args rpc.Message,
) (rpc.Message, error) {
	switch a := args.(type) {
	case *rpc.UsageArgs:
		return inspect.UsagePage(ctx, g.Store, a)
	case *rpc.BusiestArgs:
		r.Waited = true
		return s.monitor.Activity.Sample(ctx, r.Group, a.Duration, s.accepting.Done())
	case *rpc.LocksArgs:
		return s.svc.ListLocks(ctx, r, g, a)
	case *rpc.HoldersArgs:
		return s.svc.DescribeHolders(ctx, r, g, a)
	case *rpc.RevisionAtArgs:
		if ages, hosted := s.monitor.Ages.Load(g.Replica); hosted {
			return new(ages.(*inspect.Ages).At(a.Age)), nil
		}
		state, err := s.stateOf(g)
		if err != nil {
			return nil, err
		}
		return new(state.ages.At(a.Age)), nil
	}
	return &rpc.Empty{}, s.drain(r, args.(*rpc.DrainArgs).Drained)
}

// drain does not wait for the hand-over, and leaves it to the caller to check the other nodes. It is
// safe without that, as a drained node still votes, and leads if no other can.
func (s *Server) drain(r *service.Request, drained bool) error {
	n := s.node.Load()
	if n == nil {
		return &rpc.Error{Code: rpc.CodeUnavailable, Message: "this node is being opened"}
	}
	r.Change = "undrain"
	if drained {
		r.Change = "drain"
	}
	n.DeclineLeadership(drained)
	return nil
}

// locks serves service.OpLocks for a page of the admin port. It adds the other nodes' information
// about the waiters, if they respond in time.
func (s *Server) locks(
	ctx context.Context, r *service.Request, g service.Group, args *rpc.LocksArgs,
) (*rpc.LocksResult, error) {
	result, err := s.svc.ListLocks(ctx, r, g, args)
	if err != nil || len(result.Locks) == 0 {
		return result, err
	}
	ctx, cancel := context.WithTimeout(ctx, holdersWait+s.distanceAllowance())
	defer cancel()
	members, question := s.overviewMembers(), inspect.HoldersOf(result.Locks)
	answers := make([]rpc.HoldersResult, len(members))
	var asked sync.WaitGroup
	for i, m := range members {
		if m.Connected && m.Client != "" {
			asked.Go(func() { answers[i] = s.askHolders(ctx, m, r.Group, question) })
		}
	}
	asked.Wait()
	for i := range answers {
		_ = inspect.MergeHolders(result.Locks, &answers[i]) // What is missing shows as unknown.
	}
	return result, nil
}

// holdersWait is how long locks waits for the other nodes.
const holdersWait = 500 * time.Millisecond

// distanceAllowance returns the time that distance adds to a request to another node's client port. On a new
// connection that is four round trips: TCP, TLS, the hello and the request.
func (s *Server) distanceAllowance() (longest time.Duration) {
	if n := s.node.Load(); n != nil {
		for _, p := range n.Peers() {
			longest = max(longest, 4*p.RoundTrip)
		}
	}
	return longest
}

// askHolders queries another node with this node's identity. It returns no waiters if that fails.
func (s *Server) askHolders(
	ctx context.Context, m overview.Member, group string, question *rpc.HoldersArgs,
) (answer rpc.HoldersResult) {
	opts := rpc.ConnOptions{Cluster: s.opts.Cluster, Agent: "console of " + string(s.opts.id)}
	opts.Token = s.passFor(m.ID)
	opts.PlainToken = true // The pass has arrived over the same network.
	if identity := s.opts.TLS; identity != nil {
		opts.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := identity.DialPeer(ctx, address)
			if err != nil {
				return nil, err
			}
			if err := identity.CheckNode(conn, m.ID, s.opts.Cluster); err != nil {
				return nil, errors.Join(err, conn.Close())
			}
			return conn, nil
		}
	}
	conn, err := rpc.Dial(ctx, m.Client, opts)
	if err != nil {
		return rpc.HoldersResult{}
	}
	defer conn.Close()
	if conn.Call(ctx, group, rpc.VerbHolders, question, &answer) != nil {
		return rpc.HoldersResult{}
	}
	return answer
}

// noteAges samples the revisions of the stores until the server ends.
func (s *Server) noteAges() {
	ticker := time.NewTicker(inspect.AgeInterval)
	defer ticker.Stop()
	for {
		for _, g := range s.all() {
			if g.Store != nil {
				_, revision := kvmachine.Revisions(bridge.Group(g.Group.Group))
				g.ages.Note(uint64(revision))
			}
		}
		select {
		case <-ticker.C:
		case <-s.ctx.Done():
			return
		}
	}
}
