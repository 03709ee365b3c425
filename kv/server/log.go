package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/wire/rpc"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
)

// logVerb carries out a verb on a group's log. Every group's log can be read; appended to are log
// groups alone.
func (h handler) logVerb(ctx context.Context, g *served, call *rpc.Call) (rpc.Message, error) {
	switch call.Verb {
	case rpc.VerbAppend:
		return h.append(ctx, g, call)
	case rpc.VerbAppendBatch:
		return h.appendBatch(ctx, g, call)
	case rpc.VerbLogGet:
		return h.logGet(ctx, g, call)
	}
	return nil, h.follow(ctx, g, call)
}

func (h handler) append(ctx context.Context, g *served, call *rpc.Call) (rpc.Message, error) {
	var args rpc.AppendArgs
	ctx, done, err := h.mayAppend(ctx, g, call, &args, &args.Ack)
	if err != nil {
		return nil, err
	}
	defer done()
	at, err := g.Group.Group.ProposeWith(ctx, args.Body, node.ProposeOptions{Ack: node.Ack(args.Ack), Anywhere: true})
	return &rpc.AppendResult{Index: uint64(at.Index), Term: uint64(at.Term), Position: uint64(at.Position), Length: at.Length, Ack: uint8(at.Ack)}, err
}

func (h handler) appendBatch(ctx context.Context, g *served, call *rpc.Call) (rpc.Message, error) {
	var args rpc.AppendBatchArgs
	ctx, done, err := h.mayAppend(ctx, g, call, &args, &args.Ack)
	if err != nil {
		return nil, err
	}
	defer done()
	if len(args.Bodies) == 0 {
		return nil, rpc.BadRequest("entries", "expected 1 or more, found none")
	}
	bodies := make([][]byte, len(args.Bodies))
	for i := range bodies {
		bodies[i] = args.Bodies[i].Body
	}
	all, err := g.Group.Group.ProposeBatch(ctx, bodies, node.ProposeOptions{Ack: node.Ack(args.Ack), Anywhere: true})
	if err != nil {
		return nil, err
	}
	result := rpc.AppendBatchResult{Index: uint64(all[0].Index), Term: uint64(all[0].Term), Ack: uint8(all[0].Ack), Places: make([]rpc.EntryPlace, len(all))}
	for i := range all {
		result.Places[i] = rpc.EntryPlace{Position: uint64(all[i].Position), Length: all[i].Length}
	}
	return &result, nil
}

// mayAppend decodes the arguments of an append, and waits until this node may serve it. The context
// is for the append, and done ends it.
func (h handler) mayAppend(ctx context.Context, g *served, call *rpc.Call, args rpc.Message, ack *uint8) (appends context.Context, done func(), err error) {
	if g.Store != nil {
		return nil, nil, rpc.BadRequest("group", "expected a log group to append to, found %q, which is a key-value group", g.Name)
	}
	if err := call.Decode(args); err != nil {
		return nil, nil, err
	}
	if *ack > uint8(node.AckAll) {
		return nil, nil, rpc.BadRequest("ack", "expected an acknowledgement by quorum (0), leader (1) or all (2), found %d", *ack)
	}
	if err := h.awaitServer(ctx, g, call); err != nil {
		return nil, nil, err
	}
	if until, limited := ctx.Deadline(); limited && node.Ack(*ack) == node.AckAll {
		// The answer that a quorum has the entry, and not all, has to arrive in time.
		ctx, cancel := context.WithDeadline(ctx, until.Add(-time.Until(until)/8))
		return ctx, cancel, nil
	}
	return ctx, func() {}, nil
}

// logGet reads a committed entry. A committed entry never changes, so any replica that has it gives
// it; that there is none yet only the leader can say, after a round.
func (h handler) logGet(ctx context.Context, g *served, call *rpc.Call) (rpc.Message, error) {
	var args rpc.LogGetArgs
	if err := call.Decode(&args); err != nil {
		return nil, err
	}
	if args.Index == 0 {
		return nil, rpc.BadRequest("index", "expected 1 or more, found 0")
	}
	group, index := g.Group.Group, node.Index(args.Index)
	if index > group.Committed() {
		if err := h.awaitServer(ctx, g, call); err != nil {
			return nil, err
		}
		if _, err := group.Read(ctx); err != nil {
			return nil, err
		}
	}
	r, err := group.Record(index)
	if err != nil {
		return nil, err
	}
	out := recordOf(&r)
	return &out, nil
}

func recordOf(r *ledger.Record) rpc.Record {
	return rpc.Record{Index: uint64(r.ID.Index), Term: uint64(r.ID.Term), Kind: uint8(r.Kind), Position: uint64(r.Position), Time: r.Time, Body: r.Body}
}

// raiseFormat puts a higher entry format in force and answers once that is committed.
func (h handler) raiseFormat(ctx context.Context, g *served, call *rpc.Call) (rpc.Message, error) {
	var args rpc.FormatArgs
	if err := call.Decode(&args); err != nil {
		return nil, err
	}
	if err := h.awaitLeader(ctx, g); err != nil {
		return nil, err
	}
	format, err := g.Group.Group.RaiseFormat(ctx, args.To)
	return &rpc.FormatResult{Format: format}, err
}

// transfer hands a group's leadership over and answers once the other node leads.
func (h handler) transfer(ctx context.Context, g *served, call *rpc.Call) (rpc.Message, error) {
	var args rpc.TransferArgs
	if err := call.Decode(&args); err != nil {
		return nil, err
	}
	if err := h.awaitLeader(ctx, g); err != nil {
		return nil, err
	}
	err := g.Group.Group.Transfer(ctx, node.NodeID(args.To))
	stopped := errors.Is(err, node.ErrClosed) || errors.As(err, new(*node.FailedError))
	if err != nil && (ctx.Err() != nil || stopped) { // the target may have been told to take over
		return nil, fmt.Errorf("%w: %w", node.ErrUncertain, err)
	}
	return &rpc.Empty{}, err
}
