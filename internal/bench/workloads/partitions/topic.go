package partitions

import (
	"context"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

// These kinds are not operations of load.Cluster. They say which interface a system implements.
const (
	// Produce and Fetch stand for Broker. A system without Produce is measured only while it fetches.
	Produce load.Kind = "produce"
	Fetch   load.Kind = "fetch"
	// Poll stands for Poller.
	Poll load.Kind = "poll"
)

// FetchBytes is the budget of a fetch.
const FetchBytes = 1 << 20

// Broker is a load.Cluster that can have one topic.
type Broker interface {
	// CreateTopic creates the topic, with three replicas and no retention.
	CreateTopic(ctx context.Context, partitions int) (Topic, error)
}

// ID identifies a batch. Sequence counts the producer's earlier batches for the partition.
type ID struct {
	Producer, Partition int
	Sequence            uint64
}

// Topic is a set of partitions. Produce is safe for concurrent use.
type Topic interface {
	// Produce appends n messages durably, unless they repeat the producer's last batch for the partition.
	Produce(ctx context.Context, id ID, n int, body []byte) (duplicate bool, err error)
	// Subscribe prepares a consumer at the start of all partitions, which replaces the last one. A call of fetch
	// reads all n messages that the consumer has not read yet. Nothing is delivered between the calls.
	Subscribe(ctx context.Context) (fetch func(n uint64) error, err error)
}

// Poller is a Topic with long polls. Both methods wait for a message in any partition of an empty topic.
type Poller interface {
	// PollAll uses one call.
	PollAll(ctx context.Context, wait time.Duration) error
	// PollEach uses a goroutine for each partition.
	PollEach(ctx context.Context, wait time.Duration) error
}
