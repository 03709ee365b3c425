package workers

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/openbatch"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// partBytes is the size of the values into which a parked message is split. It fits into an entry
	// at the smallest segment size.
	partBytes = 8 << 10
	// getsPerRead keeps a read of parts within kvlimit.MaxTxnReadBytes.
	getsPerRead = 400
	// maxStride is the distance up to which two messages are fetched by one read.
	maxStride = 1024
)

func parts(size int) int { return (size + partBytes - 1) / partBytes }

// Consumer locates a consumer.
type Consumer struct {
	DB     model.DB
	Stream string
	Name   string
	Keys   Keys
	// Origin remembers the store behind DB; see storeName.
	Origin *openbatch.Origin
}

// getAll reads keys at revision seen or later. The item of a missing key is zero.
func (c Consumer) getAll(ctx context.Context, seen model.Revision, keys [][]byte) ([]model.Item, error) {
	items := make([]model.Item, 0, len(keys))
	for chunk := range slices.Chunk(keys, getsPerRead) {
		gets := make([]model.Op, len(chunk))
		for i, key := range chunk {
			gets[i] = model.Get(key)
		}
		read, err := c.DB.Txn(ctx, model.Do(gets...).At(model.AtLeastRevision(seen)))
		if err != nil {
			return nil, err
		}
		for _, r := range read.Results {
			items = append(items, r.Item)
		}
	}
	return items, nil
}

// readOffsets returns the messages that the stream still has at some ascending offsets.
func (c Consumer) readOffsets(
	ctx context.Context, seen model.Revision, generation uint64, offsets []uint64,
) (map[uint64]*model.Message, error) {
	found := make(map[uint64]*model.Message, len(offsets))
	for len(offsets) > 0 {
		last := 0
		for last+1 < len(offsets) && offsets[last+1]-offsets[last] <= maxStride {
			last++
		}
		page, err := c.DB.ReadStream(openbatch.Unrelated(ctx), c.Stream, model.StreamReadOptions{
			Offset: offsets[0], Limit: int(offsets[last]-offsets[0]) + 1, SkipRemoved: true,
			Generation: generation, Seen: seen, Level: model.AtLeastRevision(seen),
		})
		if err != nil && !errors.Is(err, model.ErrStreamDeleted) {
			return nil, err
		}
		if len(page.Messages) == 0 {
			break
		}
		first := page.Messages[0].Offset
		for ; len(offsets) > 0 && offsets[0] < page.Next; offsets = offsets[1:] {
			if offsets[0] >= first {
				found[offsets[0]] = detach(page.Messages[offsets[0]-first])
			}
		}
	}
	return found, nil
}

// detach returns a copy of a message that does not keep its page in memory.
func detach(m model.Message) *model.Message {
	m.Key = bytes.Clone(m.Key)
	m.Body = bytes.Clone(m.Body)
	m.Headers = slices.Clone(m.Headers)
	return &m
}

// readParked returns the copies of parked messages by ID, except for missing or damaged ones.
func (c Consumer) readParked(
	ctx context.Context, seen model.Revision, tickets []ticket,
) (map[uint64]*model.Message, error) {
	if len(tickets) == 0 {
		return nil, nil
	}
	store, err := c.storeName(ctx)
	if err != nil {
		return nil, err
	}
	var keys [][]byte
	for _, t := range tickets {
		for n := range parts(t.Size) {
			keys = append(keys, c.Keys.part(t.ID, n))
		}
	}
	items, err := c.getAll(ctx, seen, keys)
	if err != nil {
		return nil, err
	}
	found := make(map[uint64]*model.Message, len(tickets))
	for _, t := range tickets {
		var data []byte
		for range parts(t.Size) {
			data = append(data, items[0].Value...)
			items = items[1:]
		}
		var b body
		if len(data) == t.Size && decode(nil, data, &b) == nil {
			found[t.ID] = &model.Message{Store: store, Stream: c.Stream, Offset: t.Offset, Revision: b.Revision,
				Time: time.Unix(0, b.Time), Key: b.Key, Headers: b.Headers, Body: b.Body}
			c.restoreKey(found[t.ID])
		}
	}
	return found, nil
}

// streamInfo describes the stream. A missing one is empty and has generation 0.
func (c Consumer) streamInfo(ctx context.Context) (model.StreamInfo, error) {
	info, err := c.DB.Stream(c.Stream).Info(ctx)
	if errors.Is(err, model.ErrNoStream) {
		return model.StreamInfo{Name: c.Stream}, nil
	}
	return info, err
}
