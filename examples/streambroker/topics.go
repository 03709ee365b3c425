package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"

	"github.com/ledgerkv/ledgerkv/kv"
)

// Store is an embedded *kv.Store or a remote *client.Client.
type Store interface {
	kv.DB
	WaitStreams(context.Context, kv.StreamWaitOptions) (kv.StreamWaitResult, error)
}

// Broker keeps all its state in the store, so any broker can serve any request.
type Broker struct{ db Store }

// Partition identifies a partition. A topic that is deleted and created again has new generations.
type Partition struct {
	Topic      string
	Number     int
	Generation uint64
}

const maxPartitions = 10_000

var (
	errTopicExists = errors.New("the topic exists")
	errNoTopic     = errors.New("the topic does not exist")
)

// The names are escaped, so that no topic's prefix covers another topic.
func streamPrefix(topic string) string { return "topics/" + url.PathEscape(topic) + "/" }

func keyPrefix(topic string, generation uint64) []byte {
	return fmt.Appendf(nil, "state/%s/%020d/", url.PathEscape(topic), generation)
}

func (p Partition) stream() string { return fmt.Sprintf("%s%04d", streamPrefix(p.Topic), p.Number) }

// key names the partition's record of a producer or a group.
func (p Partition) key(kind, name string) []byte {
	return fmt.Appendf(keyPrefix(p.Topic, p.Generation), "%d/%s/%s", p.Number, kind, name)
}

// exists guards every write. Without it, a late append would create a deleted stream again.
func (p Partition) exists() kv.Compare { return kv.StreamGeneration(p.stream()).Equals(p.Generation) }

// CreateTopic creates all partitions of a topic, or none. The retention applies to each.
func (b Broker) CreateTopic(ctx context.Context, topic string, partitions int, keep kv.Retention) error {
	if partitions < 1 || partitions > maxPartitions {
		return fmt.Errorf("expected 1 to %d partitions, found %d", maxPartitions, partitions)
	}
	var create []kv.Op
	for n := range partitions {
		create = append(create, kv.SetRetention(Partition{Topic: topic, Number: n}.stream(), keep))
	}
	missing := kv.StreamGeneration(Partition{Topic: topic}.stream()).Equals(0)
	result, err := b.db.Txn(ctx, kv.If(missing).Then(create...))
	if err == nil && !result.Succeeded {
		return errTopicExists
	}
	return err
}

// Partitions lists a topic's partitions in order. Clients keep them until they get kv.ErrStreamDeleted.
func (b Broker) Partitions(ctx context.Context, topic string) ([]Partition, error) {
	var partitions []Partition
	opts := kv.StreamListOptions{Prefix: streamPrefix(topic)}
	for {
		page, err := b.db.Streams(ctx, opts)
		if err != nil {
			return nil, err
		}
		if len(page.Streams) == 0 {
			return nil, errNoTopic
		}
		for _, info := range page.Streams {
			partitions = append(partitions, Partition{topic, len(partitions), info.Generation})
			opts.After = info.Name
		}
		if !page.More {
			return partitions, nil
		}
	}
}

// DeleteTopic deletes a topic's partitions atomically, and then its records of producers and groups.
func (b Broker) DeleteTopic(ctx context.Context, topic string) error {
	partitions, err := b.Partitions(ctx, topic)
	if err != nil {
		return err
	}
	var remove []kv.Op
	var newest uint64
	for _, p := range partitions {
		remove = append(remove, kv.DeleteStream(p.stream()))
		newest = max(newest, p.Generation)
	}
	if err := b.write(ctx, partitions[0], remove...); err != nil {
		return err
	}
	// The records may be too many for one transaction. Those of a new topic with this name are beyond the range.
	_, err = b.db.DeleteRange(ctx, keyPrefix(topic, 0), keyPrefix(topic, newest+1))
	return err
}

// write commits ops as one entry, or fails with kv.ErrStreamDeleted if the partition is gone.
func (b Broker) write(ctx context.Context, p Partition, ops ...kv.Op) error {
	if p.Generation == 0 { // It would match a missing stream.
		return errNoTopic
	}
	result, err := b.db.Txn(ctx, kv.If(p.exists()).Then(ops...))
	if err == nil && !result.Succeeded {
		return kv.ErrStreamDeleted
	}
	return err
}
