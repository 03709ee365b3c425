package ours

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/partitions"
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
