package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
)

// At returns a cursor for Fetch.
func (p Partition) At(offset uint64) kv.StreamCursor {
	return kv.StreamCursor{Stream: p.stream(), Generation: p.Generation, Offset: offset}
}

// Fetched is one partition's part of a fetch.
type Fetched struct {
	// Cursor is an index into the cursors of the fetch.
	Cursor   int
	Messages []kv.Message
	// Err is kv.ErrStreamDeleted, a *kv.OffsetError if retention has passed the cursor, or a failure of the store.
	Err error
}

// A fetch divides its budget among concurrent readers, which hides their round trips and disk reads.
const (
	maxReaders = 8
	leastShare = 128 << 10
)

// Fetch waits until a partition has messages, and reads about budget bytes, which must be positive. Each reader can
// exceed its share by one message.
func (b Broker) Fetch(
	ctx context.Context, cursors []kv.StreamCursor, budget int, wait time.Duration,
) ([]Fetched, error) {
	found, err := b.db.WaitStreams(ctx, kv.StreamWaitOptions{Cursors: cursors, Wait: wait})
	if err != nil {
		return nil, err
	}
	ready := make(chan int, len(found.Ready))
	first := rand.IntN(len(found.Ready) + 1) // From a fixed start, a busy partition would starve the rest.
	for _, i := range slices.Concat(found.Ready[first:], found.Ready[:first]) {
		ready <- i
	}
	close(ready)
	parts := make([][]Fetched, min(maxReaders, len(found.Ready), 1+budget/leastShare))
	var readers sync.WaitGroup
	for n := range parts {
		readers.Go(func() { parts[n] = b.read(ctx, cursors, ready, budget/len(parts), found.Applied) })
	}
	readers.Wait()
	return slices.Concat(parts...), nil
}

// read reads at the cursors whose indexes it receives, until the budget is used up.
func (b Broker) read(
	ctx context.Context, cursors []kv.StreamCursor, ready <-chan int, budget int, applied kv.Index,
) (parts []Fetched) {
	for i := range ready {
		page, err := b.db.ReadStream(ctx, cursors[i].Stream, kv.StreamReadOptions{
			Offset: cursors[i].Offset, Generation: cursors[i].Generation,
			MaxBytes: budget, Level: kv.AtLeastIndex(applied),
		})
		parts = append(parts, Fetched{Cursor: i, Messages: page.Messages, Err: err})
		for _, m := range page.Messages {
			budget -= m.Size()
		}
		if budget <= 0 {
			break
		}
	}
	return parts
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
