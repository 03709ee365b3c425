package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/serve/observe"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/internal/store/clusterinfo"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// lineage is rpc.ServerOptions.Lineage.
func (s *Server) lineage() (ids []string, timeline uint64) {
	if n := s.node.Load(); n != nil {
		return n.Lineage(), uint64(n.Timeline())
	}
	return nil, 0
}

// serveCluster serves the requests about the whole cluster.
func (s *Server) serveCluster(
	ctx context.Context, r *service.Request, call *rpc.Call, args rpc.Message,
) (result rpc.Message, err error) {
	if err := cmp.Or(s.catchUpWithCatalog(ctx), call.CheckLineage()); err != nil {
		return nil, err
	}
	if r.Op == service.OpCluster {
		return new(rpc.ClusterInfo(clusterinfo.Of(s.node.Load()))), nil
	}
	host := s.opts.host
	if host == nil {
		return nil, &rpc.Error{Code: rpc.CodeUnsupported, Field: "verb",
			Problem: "this port serves a fixed list of groups; use server.Frontend"}
	}
	result = &rpc.Empty{}
	switch a := args.(type) {
	case *rpc.NewGroup:
		r.Change = observe.DescribeGroup(kv.NewGroup(*a))
		var info kv.GroupInfo
		info, err = host.CreateGroup(ctx, kv.NewGroup(*a))
		result = (*rpc.GroupInfo)(&info)
	case *rpc.DropGroupArgs:
		r.Change = fmt.Sprintf("%.80q", a.Name)
		err = host.DropGroup(ctx, a.Name)
	case *rpc.RecoverGroupArgs:
		r.Change = fmt.Sprintf("%.80q, accepting loss: %t", a.Name, a.AcceptLoss)
		var info kv.GroupInfo
		info, err = host.RecoverGroup(ctx, kv.GroupRecovery(*a))
		result = (*rpc.GroupInfo)(&info)
	case *rpc.RestoreGroupArgs:
		r.Change = describeRestore(a)
		err = restoreGroup(ctx, host, call, a)
	case *rpc.ChangeArgs:
		r.Change = observe.DescribeMembers(changesOf(a))
		err = changeCluster(ctx, host, a)
		if lacksCatalog(ctx, err) {
			err = &rpc.Error{Code: rpc.CodeUnsupported, Field: "cluster", Problem: err.Error()}
		}
	}
	return result, err
}

// lacksCatalog reports whether a change of members has failed without waiting, because the catalog can't be used.
func lacksCatalog(ctx context.Context, err error) bool {
	return errors.Is(err, node.ErrNoCatalog) && ctx.Err() == nil &&
		!errors.Is(err, node.ErrClosed) && !errors.Is(err, node.ErrUncertain)
}

func describeRestore(args *rpc.RestoreGroupArgs) string {
	when := "the latest state"
	if !args.Time.IsZero() {
		when = args.Time.UTC().Format(time.RFC3339Nano)
	}
	if args.AcceptLoss {
		when += ", accepting loss"
	}
	return fmt.Sprintf("%.80q from %.100q at %s", args.Name, cmp.Or(args.From, args.Name), when)
}

// restoreGroup sends the progress of a restore, and then its group.
func restoreGroup(ctx context.Context, host *kv.Host, call *rpc.Call, args *rpc.RestoreGroupArgs) error {
	if args.Verb() != call.Verb {
		// The audit log would name another operation, or none. A client of release 0.11 sends a copy like this.
		return rpc.BadRequest("verb", "expected %q for these arguments, found %q: "+
			"upgrade the ledgerkv command, or rebuild the program with release 0.12 or later", args.Verb(), call.Verb)
	}
	reporting := fault.WithProgress(ctx, func(p *fault.Progress) {
		// A slow client misses a report, and does not hold up the restore.
		_, _ = call.Offer(&rpc.RestorePart{Step: p.Step, Done: p.Done, Total: p.Total})
	})
	info, err := host.RestoreGroup(reporting, kv.GroupRestore(*args))
	if err != nil {
		return err
	}
	err = call.Send(ctx, &rpc.RestorePart{Group: rpc.GroupInfo(info)})
	if err != nil && !args.DryRun {
		// Any other code would tell the client that nothing was done.
		return &rpc.Error{Code: rpc.CodeUncertain,
			Message: "the group was restored, but the answer could not be sent: " + err.Error()}
	}
	return err
}

func changeCluster(ctx context.Context, host *kv.Host, args *rpc.ChangeArgs) error {
	if args.Seen {
		return rpc.BadRequest(rpc.FieldMembers, "expected no condition on a change of the whole cluster")
	}
	changes := changesOf(args)
	members := clusterinfo.Of(bridge.Node(host.Node())).Nodes
	err := invite(ctx, func(ctx context.Context) error {
		for _, c := range changes {
			known := slices.ContainsFunc(members, func(m model.NodeInfo) bool { return m.ID == string(c.ID.Name()) })
			if known || (c.Kind != kv.AddLearner && c.Kind != kv.AddVoter) {
				continue
			}
			if _, err := bridge.Node(host.Node()).Invite(ctx, c.ID, c.Address); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return host.ChangeMembers(ctx, changes)
}
