package server

import (
	"context"
	"errors"
	"io"

	"github.com/ledgerkv/ledgerkv/internal/budget"
	"github.com/ledgerkv/ledgerkv/internal/fault"
	"github.com/ledgerkv/ledgerkv/internal/rights"
	"github.com/ledgerkv/ledgerkv/internal/service"
	"github.com/ledgerkv/ledgerkv/internal/wire/rpc"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
)

const (
	// followBytes is about how much a part holds unless the client says otherwise, maxFollowBytes the
	// most that it may ask for.
	followBytes    = 256 << 10
	maxFollowBytes = 4 << 20
)

// follow sends the log's committed entries from an index on, and then those that come, until the
// client has enough.
func (h handler) follow(ctx context.Context, r *service.Request, call *rpc.Call, args *rpc.LogFollowArgs) error {
	if args.From == 0 {
		return rpc.BadRequest("from", "expected 1 or more, found 0")
	}
	g := h.group(r.Group)
	group := g.Group.Group
	f := follower{reader: group.Ledger().Reader(node.Index(args.From)), client: call, limit: int(min(args.MaxBytes, maxFollowBytes)), end: group.Applied,
		grown: func(ctx context.Context, end node.Index) (bool, error) {
			grown, err := g.progress.await(ctx, h.ctx, end, h.opts.QuietInterval)
			if err == nil {
				err = group.KeepingUp() // The client continues at another node.
			}
			return grown, err
		}}
	if f.limit == 0 {
		f.limit = followBytes
	}
	defer f.reader.Close()
	f.permission = h.svc.Stream(r)
	return fault.Guard(ctx, service.StreamInterval, f.permission.Check, f.run)
}

// follower sends a log to a client. It closes its reader before it waits, which opens again by
// itself: an open reader would keep a segment file from being removed.
type follower struct {
	reader logReader
	client partSender
	// limit is about how many bytes a part holds.
	limit int
	// end is the last entry that may be read.
	end func() node.Index
	// permission may be withdrawn; nil where there can be no users.
	permission *rights.Stream
	// grown waits for the log to grow above an index, and gives false when it did not for a while.
	grown func(ctx context.Context, end node.Index) (bool, error)

	records []ledger.Record
}

// logReader is a *ledger.Reader.
type logReader interface {
	Batch(limit node.Index, maxBytes int, recs []ledger.Record) ([]ledger.Record, error)
	Seek(index node.Index)
	Close() error
}

// partSender is a *rpc.Call.
type partSender interface {
	// Wanted reports whether a part may be sent now, Await waits until one may.
	Wanted() bool
	Await(ctx context.Context) error
	Send(ctx context.Context, part rpc.Message) error
}

// run ends with an error: ctx's, the log's or the client's.
func (f *follower) run(ctx context.Context) error {
	for {
		if !f.client.Wanted() {
			if err := f.reader.Close(); err != nil {
				return err
			}
			if err := f.client.Await(ctx); err != nil {
				return err
			}
		}
		end, err := f.read(ctx)
		if err != nil {
			return err
		}
		if err := f.permission.Check(); err != nil {
			return err
		}
		if err := f.client.Send(ctx, logPart(f.records, end)); err != nil {
			return err
		}
		f.records = nil // They are parts of larger pieces of the log.
		budget.From(ctx).Drop()
	}
}

// read gives the next records, or none when the log has not grown for a while, and how far it was
// to be read.
func (f *follower) read(ctx context.Context) (end node.Index, err error) {
	for {
		end = f.end()
		f.records, err = budget.Load(ctx, func(hold *budget.Hold) ([]ledger.Record, error) { return f.batch(hold, end) })
		if !errors.Is(err, io.EOF) {
			return end, err
		}
		if err := f.reader.Close(); err != nil {
			return end, err
		}
		if grown, err := f.grown(ctx, end); err != nil || !grown {
			return end, err
		}
	}
}

// batch reads the next records up to end, or puts them back if hold has no memory for them.
func (f *follower) batch(hold *budget.Hold, end node.Index) ([]ledger.Record, error) {
	records, err := f.reader.Batch(end, f.limit, nil)
	bytes := 0
	for i := range records {
		bytes += len(records[i].Body)
	}
	if err != nil || hold.Charge(len(records), bytes) {
		return records, err
	}
	f.reader.Seek(records[0].ID.Index)
	return nil, f.reader.Close()
}

func logPart(records []ledger.Record, end node.Index) *rpc.LogPart {
	part := &rpc.LogPart{Commit: uint64(end), Records: make([]rpc.Record, len(records))}
	for i := range records {
		part.Records[i] = recordOf(&records[i])
	}
	return part
}
