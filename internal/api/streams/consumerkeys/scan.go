package consumerkeys

import (
	"bytes"
	"context"
	"encoding/json"
	"iter"
	"strconv"

	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Small pages limit how much of a consumer's parked messages is read before they are skipped.
const (
	pageKeys  = 256
	pageBytes = 128 << 10
	workDir   = "work/"
)

// split returns the prefix of a key's consumer, and the rest of the key.
func split(key []byte) (consumer, name []byte) {
	_, rest, _ := bytes.Cut(key[1:], []byte("@"))
	_, name, _ = bytes.Cut(rest, []byte("/"))
	return key[:len(key)-len(name)], name
}

// Scan yields the keys of the consumers under a prefix, at one revision. It skips the keys under
// "work/", of which a consumer can have millions. An error ends the sequence.
func Scan(ctx context.Context, store paging.Store, prefix string) iter.Seq2[model.Item, error] {
	return func(yield func(model.Item, error) bool) {
		opts := model.RangeOptions{
			From: []byte(prefix), To: model.PrefixEnd([]byte(prefix)), Limit: pageKeys, MaxBytes: pageBytes,
		}
		var hold paging.Hold
		defer hold.Stop()
		for more := true; more; {
			page, err := store.Range(ctx, opts)
			if err != nil {
				yield(model.Item{}, err)
				return
			}
			if page.More {
				hold.Start(ctx, store, page.Revision)
			}
			for _, item := range page.Items {
				if consumer, name := split(item.Key); bytes.HasPrefix(name, []byte(workDir)) {
					opts.From = model.PrefixEnd(item.Key[:len(consumer)+len(workDir)])
					continue
				}
				opts.From = append(bytes.Clone(item.Key), 0)
				if !yield(item, nil) {
					return
				}
			}
			more = page.More
			opts.Revision = page.Revision
			opts.Level = model.AtLeastRevision(page.Revision)
		}
	}
}

// OfWorkers reports whether a record was written for workers. Inside a JSON string, the quotes would
// be escaped.
func OfWorkers(record []byte) bool { return bytes.Contains(record, []byte(`"work":{`)) }

// Counts are the numbers of messages that a consumer's workers have parked. Add the keys in ascending
// order; the counts are complete at the consumer's record.
type Counts struct {
	Delayed, Waiting, Retrying, Dead uint64
	// Paused is set if the workers start no jobs.
	Paused bool

	consumer string
	ahead    uint64
}

// Add takes in a key of a consumer, and forgets any other consumer.
func (c *Counts) Add(item model.Item) {
	consumer, name := split(item.Key)
	if c.consumer != string(consumer) {
		*c = Counts{consumer: string(consumer)}
	}
	number := func() uint64 {
		n, _ := strconv.ParseUint(string(item.Value), 10, 64) // A damaged counter is 0.
		return n
	}
	switch string(name) {
	case "count/delayed":
		c.Delayed = number()
	case "count/waiting":
		c.Waiting = number()
	case "count/retrying":
		c.Retrying = number()
	case "count/dead":
		c.Dead = number()
	case PausedName:
		c.Paused = true
	case "offset":
		var r struct{ Work struct{ Ahead uint64 } }
		if OfWorkers(item.Value) && json.Unmarshal(item.Value, &r) == nil {
			c.ahead = r.Work.Ahead
		}
	}
}

// Lag returns the number of unfinished messages that are not delayed, given the number of messages from
// the consumer's offset on.
func (c *Counts) Lag(fromOffset uint64) uint64 {
	return fromOffset - min(c.ahead, fromOffset) + c.Waiting + c.Retrying
}

// Parked has the number of parked messages of each consumer in an earlier state of a store.
type Parked map[string]uint64

// Add takes in a key of a consumer, in any order.
func (p Parked) Add(item model.Item) {
	var c Counts
	c.Add(item)
	p[c.consumer] += c.Delayed + c.Waiting + c.Retrying + c.Dead
}

// WithoutStream returns the number for the consumer with the given record, or 0 if db still has its stream.
func (p Parked) WithoutStream(ctx context.Context, db model.DB, record model.Item) (uint64, error) {
	consumer, _ := split(record.Key)
	n := p[string(consumer)]
	at, ok := positionOf(record)
	if n == 0 || !ok {
		return n, nil
	}
	exists, err := at.existsIn(ctx, db)
	if exists || err != nil {
		return 0, err
	}
	return n, nil
}
