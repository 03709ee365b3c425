package ours

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/bench/internal/partitions"
	"github.com/ledgerkv/ledgerkv/kv"
)

// topic makes the same calls as examples/streambroker.
type topic struct {
	cluster *cluster
	reader  streamWaiter
	// starts has a cursor at offset 0 of each partition.
	starts []kv.StreamCursor
}

type streamWaiter interface {
	kv.DB
	WaitStreams(context.Context, kv.StreamWaitOptions) (kv.StreamWaitResult, error)
}

// CreateTopic implements partitions.Broker.
func (c *cluster) CreateTopic(ctx context.Context, n int) (partitions.Topic, error) {
	db, err := c.calls.store(ctx, 0)
	if err != nil {
		return nil, err
	}
	var create []kv.Op
	for i := range n {
		create = append(create, kv.SetRetention(fmt.Sprintf("topics/orders/%04d", i), kv.Retention{}))
	}
	if _, err := db.Txn(ctx, kv.Do(create...)); err != nil {
		return nil, err
	}
	t := &topic{cluster: c, reader: db.(streamWaiter)}
	for _, op := range create {
		info, err := db.Stream(op.Stream).Info(ctx)
		if err != nil {
			return nil, err
		}
		t.starts = append(t.starts, kv.StreamCursor{Stream: info.Name, Generation: info.Generation})
	}
	return t, nil
}

func (t *topic) Produce(ctx context.Context, id partitions.ID, n int, body []byte) (duplicate bool, err error) {
	db, err := t.cluster.calls.store(ctx, id.Producer)
	if err != nil {
		return false, err
	}
	p := t.starts[id.Partition]
	key := fmt.Appendf(nil, "state/orders/%020d/%d/producer/%d", p.Generation, id.Partition, id.Producer)
	ops := make([]kv.Op, 0, n+1)
	for range n {
		ops = append(ops, kv.Append(p.Stream, body))
	}
	ops = append(ops, kv.Put(key, []byte(strconv.Itoa(n))))
	exists := kv.StreamGeneration(p.Stream).Equals(p.Generation)
	result, err := db.Txn(ctx, kv.If(exists, kv.Version(key).Equals(id.Sequence)).Then(ops...).Else(kv.Get(key)))
	return !result.Succeeded, err
}

func (t *topic) Subscribe(ctx context.Context) (func(uint64) error, error) {
	cursors := slices.Clone(t.starts)
	return func(n uint64) error {
		for read := uint64(0); read < n; {
			more, err := t.fetch(ctx, cursors)
			if err != nil {
				return err
			}
			if more == 0 {
				return fmt.Errorf("ours: expected %d messages, found %d", n, read)
			}
			read += more
		}
		return nil
	}, nil
}

// fetch reads within the budget, and advances the cursors.
func (t *topic) fetch(ctx context.Context, cursors []kv.StreamCursor) (messages uint64, err error) {
	found, err := t.reader.WaitStreams(ctx, kv.StreamWaitOptions{Cursors: cursors, Wait: time.Second})
	if err != nil {
		return 0, err
	}
	ready := make(chan int, len(found.Ready))
	first := rand.IntN(len(found.Ready) + 1)
	for _, i := range slices.Concat(found.Ready[first:], found.Ready[:first]) {
		ready <- i
	}
	close(ready)
	errs := make([]error, min(fetchReaders, len(found.Ready)))
	var total atomic.Uint64
	var readers sync.WaitGroup
	for n := range errs {
		readers.Go(func() {
			var read uint64
			read, errs[n] = t.read(ctx, cursors, ready, partitions.FetchBytes/len(errs), found.Applied)
			total.Add(read)
		})
	}
	readers.Wait()
	return total.Load(), errors.Join(errs...)
}

// fetchReaders is the number of concurrent reads of a fetch.
const fetchReaders = 8

// read is one reader's part of a fetch.
func (t *topic) read(
	ctx context.Context, cursors []kv.StreamCursor, ready <-chan int, budget int, applied kv.Index,
) (messages uint64, err error) {
	for i := range ready {
		c := &cursors[i]
		page, err := t.reader.ReadStream(ctx, c.Stream, kv.StreamReadOptions{
			Offset: c.Offset, Generation: c.Generation, MaxBytes: budget, Level: kv.AtLeastIndex(applied),
		})
		if err != nil {
			return 0, err
		}
		c.Offset = page.Next
		messages += uint64(len(page.Messages))
		for _, m := range page.Messages {
			budget -= m.Size()
		}
		if budget <= 0 {
			break
		}
	}
	return messages, nil
}

func (t *topic) PollAll(ctx context.Context, wait time.Duration) error {
	_, err := t.reader.WaitStreams(ctx, kv.StreamWaitOptions{Cursors: t.starts, Wait: wait})
	return err
}

func (t *topic) PollEach(ctx context.Context, wait time.Duration) error {
	errs := make([]error, len(t.starts))
	var reads sync.WaitGroup
	for i, c := range t.starts {
		reads.Go(func() {
			_, errs[i] = t.reader.ReadStream(ctx, c.Stream, kv.StreamReadOptions{Generation: c.Generation, Wait: wait})
		})
	}
	reads.Wait()
	return errors.Join(errs...)
}
