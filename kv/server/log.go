package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/budget"
	"github.com/ledgerkv/ledgerkv/internal/service"
	"github.com/ledgerkv/ledgerkv/internal/wire/rpc"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
)

func appendOne(ctx context.Context, group *node.Group, args *rpc.AppendArgs) (rpc.Message, error) {
	ctx, cancel, err := appendContext(ctx, args.Ack)
	if err != nil {
		return nil, err
	}
	defer cancel()
	at, err := group.Append(ctx, node.AppendOptions{Ack: node.Ack(args.Ack), Forward: true}, args.Body)
	return &rpc.AppendResult{Index: uint64(at.Index), Term: uint64(at.Term), Position: uint64(at.Position),
		Length: at.Length, Ack: uint8(at.Ack)}, err
}

func appendBatch(ctx context.Context, group *node.Group, args *rpc.AppendBatchArgs) (rpc.Message, error) {
	if len(args.Bodies) == 0 {
		return nil, rpc.BadRequest("entries", "expected 1 or more, found none")
	}
	ctx, cancel, err := appendContext(ctx, args.Ack)
	if err != nil {
		return nil, err
	}
	defer cancel()
	bodies := make([][]byte, len(args.Bodies))
	for i := range bodies {
		bodies[i] = args.Bodies[i].Body
	}
	all, err := group.Append(ctx, node.AppendOptions{Ack: node.Ack(args.Ack), Forward: true}, bodies...)
	if err != nil {
		return nil, err
	}
	result := rpc.AppendBatchResult{Index: uint64(all.Entry(0).Index), Term: uint64(all.Term), Ack: uint8(all.Ack),
		Places: make([]rpc.EntryPlace, len(bodies))}
	for i := range bodies {
		at := all.Entry(i)
		result.Places[i] = rpc.EntryPlace{Position: uint64(at.Position), Length: at.Length}
	}
	return &result, nil
}

// appendContext validates the acknowledgement level of an append, and returns the context for it.
func appendContext(ctx context.Context, ack uint8) (context.Context, context.CancelFunc, error) {
	if ack > uint8(node.AckAll) {
		return nil, nil, rpc.BadRequest("ack", "expected an acknowledgement by quorum (0), leader (1) or all (2), found %d", ack)
	}
	if until, limited := ctx.Deadline(); limited && node.Ack(ack) == node.AckAll {
		// The answer that a quorum has the entry, and not all, has to arrive in time.
		ctx, cancel := context.WithDeadline(ctx, until.Add(-time.Until(until)/8))
		return ctx, cancel, nil
	}
	return ctx, func() {}, nil
}

// logGet reads a committed entry. Such an entry never changes, so any replica that has it returns
// it. Only a linearizable read can tell that there is none yet.
func (h handler) logGet(ctx context.Context, r *service.Request, g service.Group, args *rpc.LogGetArgs) (rpc.Message, error) {
	index := node.Index(args.Index)
	if index == 0 {
		return nil, rpc.BadRequest("index", "expected 1 or more, found 0")
	}
	if index > g.Replica.Committed() {
		if err := h.svc.Reach(ctx, r, g, kv.Linearizable); err != nil {
			return nil, err
		}
	}
	return budget.Load(ctx, func(hold *budget.Hold) (rpc.Message, error) {
		record, err := g.Replica.Record(index)
		hold.Charge(1, len(record.Body))
		out := recordOf(&record)
		return &out, err
	})
}

func recordOf(r *ledger.Record) rpc.Record {
	return rpc.Record{Index: uint64(r.ID.Index), Term: uint64(r.ID.Term), Kind: uint8(r.Kind),
		Position: uint64(r.Position), Time: r.Time, Body: r.Body}
}

// raiseFormat activates a higher entry format, and returns once that is committed.
func raiseFormat(ctx context.Context, r *service.Request, group *node.Group, args *rpc.FormatArgs) (rpc.Message, error) {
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
