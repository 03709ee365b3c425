package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func createOrders(t *testing.T, b Broker, n int) []Partition {
	require.NoError(t, b.CreateTopic(t.Context(), "orders", n, kv.Retention{}))
	partitions, err := b.Partitions(t.Context(), "orders")
	require.NoError(t, err)
	require.Len(t, partitions, n)
	return partitions
}

func batchOf(producer int, sequence uint64) Batch {
	batch := Batch{Producer: fmt.Sprint(producer), Sequence: sequence}
	for i := range 2 {
		batch.Messages = append(batch.Messages, kv.Message{Body: fmt.Append(nil, producer, sequence, i)})
	}
	return batch
}

// traffic is a set of producers that compete for the same partitions, and a consumer of all partitions.
type traffic struct {
	t          *testing.T
	ctx        context.Context
	broker     Broker
	partitions []Partition
	stopping   atomic.Bool
	// The counts are of batches and of failed attempts.
	batches, failures atomic.Int64
	// acknowledged has the body for each cursor that Produce has returned.
	acknowledged sync.Map
}

// send repeats a batch until it is acknowledged.
func (tr *traffic) send(p Partition, batch Batch) uint64 {
	for {
		ctx, cancel := context.WithTimeout(tr.ctx, 2*time.Second)
		offset, err := tr.broker.Produce(ctx, p, batch)
		cancel()
		if err == nil || !assert.NoError(tr.t, tr.ctx.Err(), "after %v", err) {
			return offset
		}
		tr.failures.Add(1)
		time.Sleep(10 * time.Millisecond)
	}
}

func (tr *traffic) produce(producer int) {
	for n := 0; !tr.stopping.Load() && tr.ctx.Err() == nil; n++ {
		p := tr.partitions[n%len(tr.partitions)]
		batch := batchOf(producer, uint64(n/len(tr.partitions)))
		offset := tr.send(p, batch)
		if n%3 == 0 {
			assert.Equal(tr.t, offset, tr.send(p, batch), "the offset of a repeated batch")
		}
		for i, m := range batch.Messages {
			_, taken := tr.acknowledged.Swap(p.At(offset+uint64(i)), string(m.Body))
			assert.False(tr.t, taken, "two messages have the same offset")
		}
		tr.batches.Add(1)
	}
}

// consume fetches from the start until it finds nothing more after produced has ended.
func (tr *traffic) consume(produced context.Context) map[kv.StreamCursor]string {
	fetched := map[kv.StreamCursor]string{}
	var cursors []kv.StreamCursor
	for _, p := range tr.partitions {
		cursors = append(cursors, p.At(0))
	}
	for ; tr.ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
		last := produced.Err() != nil
		parts, err := tr.broker.Fetch(tr.ctx, cursors, 64<<10, time.Second)
		if last && err == nil && len(parts) == 0 {
			break
		}
		for _, part := range parts {
			for _, m := range part.Messages {
				fetched[cursors[part.Cursor]] = string(m.Body)
				cursors[part.Cursor].Offset = m.Offset + 1
			}
		}
	}
	return fetched
}

type cluster interface {
	Leader() int
	Crash(int)
	Restart(int)
}

// killLeaders checks that consumers get exactly the acknowledged messages, at their offsets, while leaders die.
func killLeaders(t *testing.T, c cluster, b Broker, partitions, kills int) {
	var producers, consumer sync.WaitGroup
	defer producers.Wait()
	defer consumer.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	tr := &traffic{t: t, ctx: ctx, broker: b, partitions: createOrders(t, b, partitions)}
	for producer := range 8 {
		producers.Go(func() { tr.produce(producer) })
	}
	produced, endProduction := context.WithCancel(ctx)
	defer endProduction()
	var live map[kv.StreamCursor]string
	consumer.Go(func() { live = tr.consume(produced) })

	awaitProgress := func() {
		for goal := tr.batches.Load() + int64(max(partitions, 40)); tr.batches.Load() < goal; {
			require.NoError(t, ctx.Err())
			time.Sleep(3 * time.Millisecond)
		}
	}
	awaitProgress()
	for range kills {
		leader := c.Leader()
		c.Crash(leader)
		awaitProgress()
		c.Restart(leader)
		awaitProgress()
	}
	tr.stopping.Store(true)
	producers.Wait()
	endProduction()
	consumer.Wait()

	for _, fetched := range []map[kv.StreamCursor]string{live, tr.consume(produced)} {
		require.EqualValues(t, 2*tr.batches.Load(), len(fetched))
		for at, body := range tr.acknowledged.Range {
			require.Equal(t, body, fetched[at.(kv.StreamCursor)], "at %v", at)
		}
	}
	t.Logf("%d messages, %d kills, %d failed attempts", len(live), kills, tr.failures.Load())
}

func TestNothingIsLostOrDoubledWhenTheLeaderCrashes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		killLeaders(t, c, Broker{c.Client()}, 4, 2)
	})
}

func TestADeletedPartitionStaysDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		b := Broker{kvtest.New(t, 1).Store(0)}
		old := createOrders(t, b, 8)[3]
		require.NoError(t, demonstrate(ctx, b))
		offset, err := b.Committed(ctx, "billing", old)
		require.NoError(t, err)
		require.EqualValues(t, 1, offset)

		require.NoError(t, b.DeleteTopic(ctx, "orders"))
		requireGone := func() {
			_, err := b.Produce(ctx, old, batchOf(0, 0))
			require.ErrorIs(t, err, kv.ErrStreamDeleted)
			require.ErrorIs(t, b.Commit(ctx, "billing", old, 1), kv.ErrStreamDeleted)
			parts, err := b.Fetch(ctx, []kv.StreamCursor{old.At(1)}, 1, time.Hour)
			require.NoError(t, err)
			require.ErrorIs(t, parts[0].Err, kv.ErrStreamDeleted)
			left, err := b.db.Range(ctx, kv.RangeOptions{Prefix: []byte("state/")})
			require.NoError(t, err)
			require.Empty(t, left.Items)
		}
		requireGone()
		createOrders(t, b, 8)
		requireGone()
	})
}

func TestSequencesBudgetsAndRetentionAreEnforced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		b := Broker{kvtest.New(t, 1).Store(0)}
		partitions := createOrders(t, b, 2)
		for _, p := range partitions {
			_, err := b.Produce(ctx, p, batchOf(0, 1))
			require.ErrorIs(t, err, errSequence)
			_, err = b.Produce(ctx, p, batchOf(0, 0))
			require.NoError(t, err)
		}
		cursors := []kv.StreamCursor{partitions[0].At(0), partitions[1].At(0)}
		parts, err := b.Fetch(ctx, cursors, 1, 0)
		require.NoError(t, err)
		require.Len(t, parts, 1)
		require.Len(t, parts[0].Messages, 1)

		require.NoError(t, b.db.Stream(cursors[0].Stream).Trim(ctx, 2))
		_, err = b.Produce(ctx, partitions[0], batchOf(0, 0))
		require.ErrorIs(t, err, errExpired)
		parts, err = b.Fetch(ctx, cursors[:1], 1, time.Hour)
		require.NoError(t, err)
		require.ErrorIs(t, parts[0].Err, kv.ErrCompacted)
	})
}

func TestANewControllerDropsTheCrashedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		var brokers sync.WaitGroup
		t.Cleanup(brokers.Wait)
		for i := range 3 {
			b := Broker{c.Store(i)}
			brokers.Go(func() { _ = b.Run(t.Context(), fmt.Sprint(i)) })
			time.Sleep(time.Second)
		}
		b := Broker{c.Store(2)}
		before, err := b.Routes(t.Context())
		require.NoError(t, err)
		require.Equal(t, []string{"0", "1", "2"}, before.Brokers)

		c.Crash(0)
		time.Sleep(4 * brokerTTL)
		after, err := b.Routes(t.Context())
		require.NoError(t, err)
		require.Equal(t, []string{"1", "2"}, after.Brokers)
		require.Greater(t, after.Epoch, before.Epoch)
		require.ErrorIs(t, b.publishRoutes(t.Context(), before.Epoch), kv.ErrConditionFailed)
	})
}
