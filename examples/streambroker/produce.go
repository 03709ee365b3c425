package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"

	"github.com/ledgerkv/ledgerkv/kv"
)

// Batch is what a producer sends to one partition. It sends the next one once this one is acknowledged.
type Batch struct {
	// Producer must be new each time that a producer starts.
	Producer string
	// Sequence counts the producer's earlier batches for the partition.
	Sequence uint64
	Messages []kv.Message
}

var (
	errEmptyBatch = errors.New("the batch has no messages")
	errSequence   = errors.New("the batch is out of sequence")
	errExpired    = errors.New("the batch was stored, but retention has removed its offset")
)

// Produce appends a batch once, however often it is sent, and returns the offset of its first message.
func (b Broker) Produce(ctx context.Context, p Partition, batch Batch) (offset uint64, err error) {
	if len(batch.Messages) == 0 {
		return 0, errEmptyBatch
	}
	if p.Generation == 0 { // It would match a missing stream.
		return 0, errNoTopic
	}
	ops := make([]kv.Op, 0, len(batch.Messages)+1)
	for _, m := range batch.Messages {
		ops = append(ops, kv.AppendMessage(p.stream(), m))
	}
	key := p.key("producer", batch.Producer)
	ops = append(ops, kv.Put(key, []byte(strconv.Itoa(len(batch.Messages)))))

	inSequence := kv.Version(key).Equals(batch.Sequence) // A key's version counts its puts.
	result, err := b.db.Txn(ctx, kv.If(p.exists(), inSequence).Then(ops...).Else(kv.Get(key)))
	if err != nil {
		return 0, err
	}
	if result.Succeeded {
		return result.Results[0].Offset, nil
	}
	end, err := b.End(ctx, p) // It fails if the partition was deleted.
	if err != nil {
		return 0, err
	}
	record := result.Results[0].Item
	if record.Version != batch.Sequence+1 {
		return 0, fmt.Errorf("%w: expected %d, found %d", errSequence, record.Version, batch.Sequence)
	}
	return b.originalOffset(ctx, p, record, end)
}

// End returns the offset that a partition's next message will get, or fails with kv.ErrStreamDeleted.
func (b Broker) End(ctx context.Context, p Partition) (uint64, error) {
	if p.Generation == 0 { // It would turn the check off.
		return 0, errNoTopic
	}
	opts := kv.StreamReadOptions{Offset: math.MaxUint64, Generation: p.Generation}
	page, err := b.db.ReadStream(ctx, p.stream(), opts)
	return page.Info.Next, err
}

// originalOffset finds a producer's last batch, which is below end. One transaction wrote the batch and its record, so
// they have the same revision.
func (b Broker) originalOffset(ctx context.Context, p Partition, record kv.Item, end uint64) (uint64, error) {
	count, err := strconv.ParseUint(string(record.Value), 10, 64)
	if err != nil {
		return 0, err
	}
	opts := kv.StreamReadOptions{Generation: p.Generation, Seen: record.ModRevision, SkipRemoved: true, Limit: 1}
	var last kv.Message
	for from := uint64(0); from < end; {
		opts.Offset = from + (end-from)/2
		page, err := b.db.ReadStream(ctx, p.stream(), opts)
		if err != nil {
			return 0, err
		}
		if len(page.Messages) == 0 || page.Messages[0].Revision > record.ModRevision {
			end = opts.Offset
		} else {
			last = page.Messages[0]
			from = last.Offset + 1
		}
	}
	if last.Revision != record.ModRevision {
		return 0, errExpired
	}
	return last.Offset + 1 - count, nil
}
