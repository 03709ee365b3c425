package server

import (
	"cmp"
	"context"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/internal/commitlog"
)

// maxFollowBytes is the largest part that a client may ask for.
const maxFollowBytes = 4 << 20

// follow sends the log's committed entries from an index on, and then new ones, until the client
// ends the stream.
func (h handler) follow(
	ctx context.Context, r *service.Request, allowed service.Group, call *rpc.Call, args *rpc.LogFollowArgs,
) error {
	if args.From == 0 {
		return rpc.BadRequest("from", "expected 1 or more, found 0")
	}
	g, err := h.stateOf(allowed)
	if err != nil {
		return err
	}
	group := g.Group.Group
	err = fault.Guard(ctx, service.StreamInterval, bridge.Group(group).KeepingUp, func(ctx context.Context) error {
		return commitlog.CheckStart(ctx, h.node.Load(), bridge.Group(group), kv.Index(args.From), args.Term)
	})
	if err != nil {
		return err
	}
	partBytes := cmp.Or(int(min(args.MaxBytes, maxFollowBytes)), commitlog.BatchBytes)
	cursor := commitlog.NewCursor(bridge.Group(group), r.Hold, kv.Index(args.From), args.Term, partBytes)
	f := follower{cursor: cursor, hold: r.Hold, client: call,
		wait: func(ctx context.Context, end kv.Index) (bool, error) {
			grown, err := g.progress.await(ctx, h.ctx, end, h.opts.QuietInterval)
			if err == nil {
				err = bridge.Group(group).KeepingUp() // The client continues at another node.
			}
			return grown, err
		}}
	f.permission = h.svc.Stream(r)
	return fault.Guard(ctx, service.StreamInterval, f.permission.Check, f.run)
}

// follower sends a log to a client. If the log does not grow for a while, it sends an empty part.
type follower struct {
	cursor logCursor
	hold   *budget.Hold
	wait   commitlog.Wait
	client partSender
	// permission detects revoked rights. It is nil if there can be no users.
	permission *rights.Stream
}

// logCursor is a *commitlog.Cursor.
type logCursor interface {
	Next(ctx context.Context, wait commitlog.Wait) ([]kv.Record, kv.Index, error)
	Term() uint64
}

// partSender is a *rpc.Call.
type partSender interface {
	// Wanted reports whether a part may be sent now. Await blocks until one may be sent.
	Wanted() bool
	Await(ctx context.Context) error
	Send(ctx context.Context, part rpc.Message) error
}

// run ends with an error: ctx's, the log's or the client's.
func (f *follower) run(ctx context.Context) error {
	for {
		if !f.client.Wanted() {
			if err := f.client.Await(ctx); err != nil {
				return err
			}
		}
		records, end, err := f.cursor.Next(ctx, f.wait)
		if err != nil {
			return err
		}
		if err := f.permission.Check(); err != nil {
			return err
		}
		if err := f.client.Send(ctx, logPart(records, end, f.cursor.Term())); err != nil {
			return err
		}
		f.hold.Drop()
	}
}

func logPart(records []kv.Record, end kv.Index, term uint64) *rpc.LogPart {
	part := &rpc.LogPart{Commit: uint64(end), Term: term, Records: make([]rpc.Record, len(records))}
	for i := range records {
		part.Records[i] = recordOf(&records[i])
	}
	return part
}
