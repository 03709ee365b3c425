package ours

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

var streamKinds = []load.Kind{load.StreamAppend, load.PutAppend, load.StreamRead, load.StreamCopy}

// doStream does one of streamKinds.
func (c *cluster) doStream(ctx context.Context, op *load.Op) (load.Done, error) {
	db, err := c.calls.store(ctx, op.Worker)
	if err != nil {
		return load.Done{}, err
	}
	switch {
	case op.Kind == load.StreamRead, op.Kind == load.StreamCopy:
		page, err := c.readStream(ctx, db, op)
		done := load.Done{Items: len(page.Messages)}
		for i := range page.Messages {
			done.Bytes += len(page.Messages[i].Body)
		}
		return done, err
	case op.Kind == load.PutAppend:
		_, err = db.Txn(ctx, kv.Do(kv.Put(op.Key, op.Value[:op.Limit]), kv.Append(op.Stream, op.Value[op.Limit:])))
	case op.Limit > 1:
		_, err = db.Txn(ctx, kv.Do(slices.Repeat([]kv.Op{kv.Append(op.Stream, op.Value)}, op.Limit)...))
		return load.Done{Items: op.Limit, Bytes: op.Limit * len(op.Value)}, err
	default:
		_, err = db.Stream(op.Stream).Append(ctx, op.Value)
	}
	return load.Done{Items: 1, Bytes: len(op.Value)}, err
}

// readStream reads a page, into the caller's buffer if the operation and the shape allow it.
func (c *cluster) readStream(ctx context.Context, db kv.DB, op *load.Op) (kv.StreamPage, error) {
	opts := kv.StreamReadOptions{Offset: op.Index, MaxBytes: op.Limit, Level: kv.Local}
	if embedded, ok := db.(*kv.Store); ok && op.Kind == load.StreamRead {
		buf, _ := c.streamBuffers.LoadOrStore(op.Worker, new(kv.StreamBuffer))
		return embedded.ReadStreamInto(ctx, buf.(*kv.StreamBuffer), op.Stream, opts)
	}
	return db.ReadStream(ctx, op.Stream, opts)
}

// Transform runs one consumer; see load.Streamer.
func (c *cluster) Transform(ctx context.Context, from, to string, n uint64) error {
	db, err := c.calls.store(ctx, 0)
	if err != nil {
		return err
	}
	running, stop := context.WithCancel(ctx)
	defer stop()
	opts := stream.Options{Logger: slog.New(slog.DiscardHandler)}
	err = stream.ConsumeBatches(running, db, from, to, opts, func(tx *kv.Tx, batch []kv.Message) error {
		for _, m := range batch {
			if m.Offset < n {
				m.Body[0]++
				tx.Append(to, m.Body)
			}
		}
		if batch[len(batch)-1].Offset+1 >= n {
			tx.OnCommit(func(kv.Revision) { stop() })
		}
		return nil
	})
	if !errors.Is(err, context.Canceled) {
		return err
	}
	info, err := db.Stream(to).Info(ctx)
	if err == nil && info.Next != n {
		err = fmt.Errorf("ours: expected %d transformed messages, found %d", n, info.Next)
	}
	return err
}

// SnapshotBytes asks the leader, which must be in this process; see load.Streamer.
func (c *cluster) SnapshotBytes(ctx context.Context) (uint64, error) {
	leader, err := c.Leader(ctx)
	if err != nil {
		return 0, err
	}
	m := c.seats[leader].local.Load()
	if m == nil {
		return 0, load.ErrUnsupported
	}
	return m.groups[0].SnapshotBytes(), nil
}
