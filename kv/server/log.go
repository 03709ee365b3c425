package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/internal/commitlog"
	"github.com/ledgerkv/ledgerkv/node"
)

func appendOne(ctx context.Context, r *service.Request, group *node.Group, args *rpc.AppendArgs) (rpc.Message, error) {
	ctx, cancel := appendContext(ctx, kv.Ack(args.Ack))
	defer cancel()
	at, err := commitlog.Append(ctx, bridge.Group(group), kv.Ack(args.Ack), args.Body, r.BeginWrite())
	return &rpc.AppendResult{Index: uint64(at.Index), Term: at.Term, Position: at.Position, Length: at.Length,
		Ack: uint8(at.Ack)}, err
}

func appendBatch(
	ctx context.Context, r *service.Request, group *node.Group, args *rpc.AppendBatchArgs,
) (rpc.Message, error) {
	ctx, cancel := appendContext(ctx, kv.Ack(args.Ack))
	defer cancel()
	bodies := make([][]byte, len(args.Bodies))
	for i := range bodies {
		bodies[i] = args.Bodies[i].Body
	}
	all, err := commitlog.AppendBatch(ctx, bridge.Group(group), kv.Ack(args.Ack), bodies, r.BeginWrite())
	if err != nil {
		return nil, err
	}
	result := rpc.AppendBatchResult{Index: uint64(all[0].Index), Term: all[0].Term, Ack: uint8(all[0].Ack),
		Places: make([]rpc.EntryPlace, len(all))}
	for i, at := range all {
		result.Places[i] = rpc.EntryPlace{Position: at.Position, Length: at.Length}
	}
	return &result, nil
}

// appendContext returns the context for an append.
func appendContext(ctx context.Context, ack kv.Ack) (context.Context, context.CancelFunc) {
	if until, limited := ctx.Deadline(); limited && ack == kv.AckAll {
		// End early, so that a fallback from AckAll to AckQuorum reaches the client before its
		// deadline.
		return context.WithDeadline(ctx, until.Add(-time.Until(until)/8))
	}
	return ctx, func() {}
}

// logGet reads a committed entry.
func (h handler) logGet(
	ctx context.Context, r *service.Request, g service.Group, args *rpc.LogGetArgs,
) (rpc.Message, error) {
	index := kv.Index(args.Index)
	barrier := func() error { return h.svc.WaitForReadLevel(ctx, r, g, kv.Linearizable) }
	if err := commitlog.Await(g.Replica, index, barrier); err != nil {
		return nil, err
	}
	return budget.Load(ctx, r.Hold, func() (rpc.Message, error) {
		record, err := commitlog.Get(g.Replica, index)
		r.Hold.Charge(1, len(record.Body))
		out := recordOf(&record)
		return &out, err
	})
}

func recordOf(r *kv.Record) rpc.Record {
	return rpc.Record{Index: uint64(r.Index), Term: r.Term, Kind: uint8(r.Kind), Position: r.Position,
		Time: r.Time.UnixNano(), Body: r.Body}
}

func trim(ctx context.Context, r *service.Request, group *node.Group, args *rpc.TrimArgs) (rpc.Message, error) {
	r.Change = fmt.Sprintf("below %d", args.First)
	return &rpc.Empty{}, commitlog.Trim(ctx, bridge.Group(group), kv.Index(args.First))
}

// raiseFormat activates a higher entry format, and returns once that is committed.
func raiseFormat(
	ctx context.Context, r *service.Request, group *node.Group, args *rpc.FormatArgs,
) (rpc.Message, error) {
	if args.To != 0 {
		r.Change = fmt.Sprintf("to %d", args.To)
	}
	format, err := group.RaiseFormat(ctx, args.To)
	return &rpc.FormatResult{Format: format}, err
}

// transfer hands a group's leadership over, and returns once the other node leads.
func transfer(ctx context.Context, r *service.Request, group *node.Group, args *rpc.TransferArgs) (rpc.Message, error) {
	r.Change = "to " + args.To
	err := group.Transfer(ctx, node.NodeID(args.To))
	stopped := errors.Is(err, node.ErrClosed) || errors.As(err, new(*node.FailedError))
	if err != nil && (ctx.Err() != nil || stopped) { // the target may have been told to take over
		return nil, fmt.Errorf("%w: %w", node.ErrUncertain, err)
	}
	return &rpc.Empty{}, err
}
