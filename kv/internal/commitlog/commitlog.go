package commitlog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/kv/internal/leaderwait"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
)

// Append appends one entry on any replica. It sets timing, even if it fails.
func Append(
	ctx context.Context, g *replica.Group, ack model.Ack, body []byte, timing *request.Timing,
) (model.Appended, error) {
	receipt, err := appendBodies(ctx, g, ack, body)
	*timing = receipt.Timing
	return appended(receipt.Proposed), err
}

// AppendBatch is Append for consecutive entries.
func AppendBatch(
	ctx context.Context, g *replica.Group, ack model.Ack, bodies [][]byte, timing *request.Timing,
) ([]model.Appended, error) {
	if len(bodies) == 0 || len(bodies) > rpc.MaxList {
		return nil, invalid("entries", "expected 1 to %d, found %d", rpc.MaxList, len(bodies))
	}
	receipt, err := appendBodies(ctx, g, ack, bodies...)
	*timing = receipt.Timing
	if err != nil {
		return nil, err
	}
	all := make([]model.Appended, len(bodies))
	for i := range all {
		all[i] = appended(receipt.Entry(i))
	}
	return all, nil
}

func appendBodies(ctx context.Context, g *replica.Group, ack model.Ack, bodies ...[]byte) (request.Receipt, error) {
	if ack > model.AckAll {
		return request.Receipt{}, invalid("ack",
			"expected an acknowledgement by quorum (0), leader (1) or all (2), found %d", ack)
	}
	receipt, err := leaderwait.Append(ctx, g, node.Ack(ack), bodies...)
	return receipt, translate(err)
}

func appended(at node.Proposed) model.Appended {
	return model.Appended{
		Index: at.Index, Term: uint64(at.Term), Position: uint64(at.Position), Length: at.Length,
		Ack: model.Ack(at.Ack),
	}
}

// Await waits until Get can answer for index. A committed entry never changes, so any replica that
// has it can return it. Only a linearizable read, which barrier performs, can tell that there is
// none yet.
func Await(g *replica.Group, index model.Index, barrier func() error) error {
	if index == 0 {
		return invalid("index", "expected 1 or more, found 0")
	}
	if index > g.Committed() {
		return barrier()
	}
	return nil
}

// Get reads a committed entry from this replica. The body must not be modified.
func Get(g *replica.Group, index model.Index) (model.Record, error) {
	record, err := g.Record(index)
	if err != nil {
		return model.Record{}, translate(err)
	}
	return recordOf(&record), nil
}

func recordOf(r *ledger.Record) model.Record {
	return model.Record{
		Index: r.ID.Index, Term: uint64(r.ID.Term), Kind: model.Kind(r.Kind), Position: uint64(r.Position),
		Time: time.Unix(0, r.Time), Body: r.Body,
	}
}

// Trim removes the entries below first, on any replica.
func Trim(ctx context.Context, g *replica.Group, first model.Index) error {
	return translate(leaderwait.Limit(ctx, g, func(ctx context.Context) error { return g.Trim(ctx, first) }))
}

func invalid(field, format string, args ...any) error {
	return &model.InvalidError{Field: field, Problem: fmt.Sprintf(format, args...)}
}

// translate replaces the errors of packages node and ledger that package model has, too.
func translate(err error) error {
	if err == nil || errors.Is(err, node.ErrUncertain) {
		return err
	}
	if e, ok := errors.AsType[*ledger.CompactedError](err); ok {
		return &model.CompactedError{FirstIndex: e.FirstIndex, FirstPosition: uint64(e.FirstPosition)}
	}
	switch {
	case errors.Is(err, node.ErrTooLarge):
		return &model.InvalidError{Field: "body", Problem: err.Error(), Err: model.ErrTooLarge}
	case errors.Is(err, node.ErrNotCommitted):
		return fmt.Errorf("%w: %w", model.ErrNoEntry, err)
	}
	return err
}
