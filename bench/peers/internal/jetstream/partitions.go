package jetstream

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	api "github.com/nats-io/nats.go/jetstream"

	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/partitions"
)

const topicName = "topic"

// topic is one stream with a subject for each partition, so that they share a Raft group and its flushes.
type topic struct {
	clients  [connections]*client
	stream   api.Stream
	subjects []string
	// stored counts the messages of each partition.
	stored []atomic.Uint64
	// filtered selects a consumer for each partition, instead of one for all.
	filtered  bool
	consumers []api.Consumer
}

// CreateTopic implements partitions.Broker.
func (e *embedded) CreateTopic(ctx context.Context, n int) (partitions.Topic, error) {
	s, err := e.Lead(0)
	if err != nil {
		return nil, err
	}
	return createTopic(ctx, s.clients, n, e.filtered)
}

// CreateTopic implements partitions.Broker.
func (r *remote) CreateTopic(ctx context.Context, n int) (partitions.Topic, error) {
	return createTopic(ctx, r.clients, n, r.filtered)
}

func createTopic(ctx context.Context, clients [connections]*client, n int, filtered bool) (partitions.Topic, error) {
	t := &topic{clients: clients, stored: make([]atomic.Uint64, n), filtered: filtered}
	t.consumers = make([]api.Consumer, 1)
	if filtered {
		t.consumers = make([]api.Consumer, n)
	}
	for i := range n {
		t.subjects = append(t.subjects, fmt.Sprint(topicName, ".", i))
	}
	for {
		var err error
		t.stream, err = clients[0].js.CreateStream(ctx, api.StreamConfig{
			Name: topicName, Subjects: []string{topicName + ".*"}, Storage: api.FileStorage, Replicas: 3,
			Duplicates:   2 * time.Minute,
			MaxConsumers: n + concurrentConsumers, // The default is 1,000, and some are created twice.
		})
		if err != nil {
			return nil, err
		}
		if t.isLocal(t.stream.CachedInfo().Cluster) {
			return t, nil
		}
		if err := clients[0].js.DeleteStream(ctx, topicName); err != nil {
			return nil, err
		}
	}
}

// isLocal reports whether the clients' server leads a stream or consumer. JetStream places them at random. One
// that is elsewhere is created again, because its messages would take a hop that LedgerKV's don't.
func (t *topic) isLocal(placed *api.ClusterInfo) bool {
	return placed != nil && placed.Leader == t.clients[0].conn.ConnectedServerName()
}

// Produce sends all n messages before it waits for an acknowledgement. They are not stored atomically.
func (t *topic) Produce(ctx context.Context, id partitions.ID, n int, body []byte) (duplicate bool, err error) {
	sent := make([]api.PubAckFuture, n)
	for i := range sent {
		sent[i], err = t.clients[id.Producer%connections].js.PublishAsync(t.subjects[id.Partition], body,
			api.WithMsgID(fmt.Sprintf("%d-%d-%d-%d", id.Producer, id.Partition, id.Sequence, i)))
		if err != nil {
			return false, err
		}
	}
	for _, message := range sent {
		select {
		case ack := <-message.Ok():
			duplicate = duplicate || ack.Duplicate
		case err := <-message.Err():
			return false, err
		case <-ctx.Done():
			return false, ctx.Err()
		}
	}
	if !duplicate {
		t.stored[id.Partition].Add(uint64(n))
	}
	return duplicate, nil
}
