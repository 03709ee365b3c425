package jetstream

import (
	"context"
	"fmt"
	"time"

	api "github.com/nats-io/nats.go/jetstream"

	"github.com/ledgerkv/ledgerkv/bench/internal/partitions"
)

const topicName = "topic"

// topic is one stream with a subject for each partition, so that they share a Raft group and its flushes.
type topic struct {
	clients  [connections]*client
	stream   api.Stream
	subjects []string
}

// CreateTopic implements partitions.Broker.
func (e *embedded) CreateTopic(ctx context.Context, n int) (partitions.Topic, error) {
	s, err := e.Lead(0)
	if err != nil {
		return nil, err
	}
	return createTopic(ctx, s.clients, n)
}

// CreateTopic implements partitions.Broker.
func (r *remote) CreateTopic(ctx context.Context, n int) (partitions.Topic, error) {
	return createTopic(ctx, r.clients, n)
}

func createTopic(ctx context.Context, clients [connections]*client, n int) (partitions.Topic, error) {
	t := &topic{clients: clients}
	for i := range n {
		t.subjects = append(t.subjects, fmt.Sprint(topicName, ".", i))
	}
	for {
		var err error
		t.stream, err = clients[0].js.CreateStream(ctx, api.StreamConfig{
			Name: topicName, Subjects: []string{topicName + ".*"}, Storage: api.FileStorage, Replicas: 3,
			Duplicates: 2 * time.Minute,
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
	return duplicate, nil
}

func (t *topic) Subscribe(ctx context.Context) (func(uint64) error, error) {
	for {
		consumer, err := t.stream.CreateConsumer(ctx, api.ConsumerConfig{
			AckPolicy: api.AckNonePolicy, Replicas: 1, MemoryStorage: true,
		})
		if err != nil {
			return nil, err
		}
		if t.isLocal(consumer.CachedInfo().Cluster) {
			return func(n uint64) error { return pullAll(ctx, consumer, n) }, nil
		}
		if err := t.stream.DeleteConsumer(ctx, consumer.CachedInfo().Name); err != nil {
			return nil, err
		}
	}
}

func pullAll(ctx context.Context, consumer api.Consumer, n uint64) error {
	done := make(chan struct{})
	// The client pulls again when half of its limit is left, so each pull asks for about FetchBytes.
	pulling, err := consumer.Consume(func(api.Msg) {
		n--
		if n == 0 {
			close(done)
		}
	}, api.PullMaxBytes(2*partitions.FetchBytes))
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
