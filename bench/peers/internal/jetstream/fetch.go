package jetstream

import (
	"context"
	"fmt"
	"time"

	api "github.com/nats-io/nats.go/jetstream"

	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/partitions"
)

// pullMessages is the client's limit for messages of 1 KiB. It pulls again when half of that is left, so each
// further pull asks for about FetchBytes.
const pullMessages = 2 * partitions.FetchBytes / 1024

// concurrentConsumers is how many consumers are prepared, or pull, at a time.
const concurrentConsumers = 64

// Subscribe rewinds the consumers of an earlier call, because it takes long to create thousands.
func (t *topic) Subscribe(ctx context.Context) (func(uint64) error, error) {
	err := partitions.Each(len(t.consumers), concurrentConsumers, func(i int) (err error) {
		if t.consumers[i] == nil {
			t.consumers[i], err = t.createConsumer(ctx, i)
		} else {
			_, err = t.stream.ResetConsumerToSequence(ctx, t.consumers[i].CachedInfo().Name, 1)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	if !t.filtered {
		return func(n uint64) error { return pull(ctx, t.consumers[0], n) }, nil
	}
	read := make([]uint64, len(t.consumers))
	return func(uint64) error {
		// Unlike a real consumer, this one knows how many messages each partition has.
		return partitions.Each(len(t.consumers), concurrentConsumers, func(i int) error {
			n := t.stored[i].Load() - read[i]
			read[i] += n
			return pull(ctx, t.consumers[i], n)
		})
	}, nil
}

func (t *topic) createConsumer(ctx context.Context, partition int) (api.Consumer, error) {
	config := api.ConsumerConfig{
		AckPolicy: api.AckNonePolicy, Replicas: 1, MemoryStorage: true, InactiveThreshold: time.Hour,
	}
	if t.filtered {
		config.FilterSubject = t.subjects[partition]
	}
	for {
		consumer, err := t.stream.CreateConsumer(ctx, config)
		if err != nil {
			return nil, fmt.Errorf("jetstream: creating consumer %d: %w", partition, err)
		}
		if t.isLocal(consumer.CachedInfo().Cluster) {
			return consumer, nil
		}
		if err := t.stream.DeleteConsumer(ctx, consumer.CachedInfo().Name); err != nil {
			return nil, err
		}
	}
}

// pull asks for exactly n messages. A request for more would stay at the server, which would then deliver new
// messages while they are produced, outside the measurement.
func pull(ctx context.Context, consumer api.Consumer, n uint64) error {
	if n == 0 {
		return nil
	}
	done := make(chan struct{})
	pulling, err := consumer.Consume(func(api.Msg) {
		n--
		if n == 0 {
			close(done)
		}
	}, api.PullMaxMessages(min(n, pullMessages)), api.StopAfter(n))
	if err != nil {
		return err
	}
	defer pulling.Stop()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
