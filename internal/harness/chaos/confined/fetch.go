package main

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv"
)

var fetchOperations = []operation{
	{name: "backlog", calls: withStore(appendBacklog)},
	{name: "fetch", from: "backlog", readOnly: true, calls: withStore(fetchEmbedded)},
	{name: "fetch-remote", from: "backlog", readOnly: true, drive: served(fetchRemotely)},
}

const partitions = 2000

// backlogMessages is the length of each partition. With the default size, all of them together have 1,000 MiB.
func backlogMessages() uint64 { return uint64(*dataMiB) * 1280 / partitions }

func partitionName(partition int) string { return fmt.Sprint("topic/", partition) }

// backlogBody returns 1 KiB that no other message has.
func backlogBody(partition int, offset uint64) []byte {
	return bytes.Repeat(fmt.Appendf(nil, "%04d %010d\n", partition, offset), 64)
}

// appendBacklog appends to the partitions in turn, so that each message is far from the next of its partition.
func appendBacklog(ctx context.Context, db *kv.Store) error {
	for offset := range backlogMessages() {
		var appends []kv.Op
		for p := range partitions {
			appends = append(appends, kv.Append(partitionName(p), backlogBody(p, offset)))
		}
		for batch := range slices.Chunk(appends, 500) {
			if err := errorOf(db.Txn(ctx, kv.Do(batch...))); err != nil {
				return err
			}
		}
	}
	return nil
}

func fetchEmbedded(ctx context.Context, db *kv.Store) error { return fetchBacklog(ctx, db) }

func fetchRemotely(t *trial) error {
	return t.withClient(func(t *trial, c *client.Client) error { return fetchBacklog(t.ctx, c) })
}

type fetcher interface {
	WaitStreams(context.Context, kv.StreamWaitOptions) (kv.StreamWaitResult, error)
}

// fetchBacklog fetches all partitions with the largest budget, and checks each message.
func fetchBacklog(ctx context.Context, db fetcher) error {
	cursors := make([]kv.StreamCursor, partitions)
	for p := range cursors {
		cursors[p].Stream = partitionName(p)
	}
	for left := partitions * backlogMessages(); left > 0; {
		result, err := db.WaitStreams(ctx, kv.StreamWaitOptions{Cursors: cursors, MaxBytes: kvlimit.MaxPageBytes})
		if err != nil {
			return err
		}
		if len(result.Fetched) == 0 {
			return fmt.Errorf("expected %d more messages, found none", left)
		}
		for _, f := range result.Fetched {
			if f.Err != nil {
				return f.Err
			}
			cursor := &cursors[f.Cursor]
			for _, m := range f.Messages {
				if m.Offset != cursor.Offset || !bytes.Equal(m.Body, backlogBody(f.Cursor, cursor.Offset)) {
					return fmt.Errorf("expected message %+v, found %.16q at offset %d", *cursor, m.Body, m.Offset)
				}
				cursor.Offset++
				left--
			}
		}
	}
	return nil
}
