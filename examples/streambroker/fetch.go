package main

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
)

// At returns a cursor for Fetch.
func (p Partition) At(offset uint64) kv.StreamCursor {
	return kv.StreamCursor{Stream: p.stream(), Generation: p.Generation, Offset: offset}
}

// Fetch waits until a partition has messages, and reads about budget bytes, which must be positive.
func (b Broker) Fetch(
	ctx context.Context, cursors []kv.StreamCursor, budget int, wait time.Duration,
) ([]kv.StreamFetch, error) {
	found, err := b.db.WaitStreams(ctx, kv.StreamWaitOptions{Cursors: cursors, Wait: wait, MaxBytes: budget})
	return found.Fetched, err
}

// Commit records the offset at which a consumer group continues.
func (b Broker) Commit(ctx context.Context, group string, p Partition, offset uint64) error {
	return b.write(ctx, p, kv.Put(p.key("group", group), strconv.AppendUint(nil, offset, 10)))
}

// Committed returns the offset of a group's last Commit, or 0.
func (b Broker) Committed(ctx context.Context, group string, p Partition) (uint64, error) {
	item, err := b.db.Get(ctx, p.key("group", group))
	if errors.Is(err, kv.ErrNotFound) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	return strconv.ParseUint(string(item.Value), 10, 64)
}
