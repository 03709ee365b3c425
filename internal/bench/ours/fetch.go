package ours

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/partitions"
	"github.com/ledgerkv/ledgerkv/kv"
)

func (t *topic) Subscribe(ctx context.Context) (func(uint64) error, error) {
	cursors := slices.Clone(t.starts)
	return func(n uint64) error {
		for read := uint64(0); read < n; {
			more, err := t.fetch(ctx, cursors)
			if err != nil {
				return err
			}
			if more == 0 {
				return fmt.Errorf("ours: expected %d messages, found %d", n, read)
			}
			read += more
		}
		return nil
	}, nil
}

// fetch reads within the budget, and advances the cursors.
func (t *topic) fetch(ctx context.Context, cursors []kv.StreamCursor) (messages uint64, err error) {
	found, err := t.reader.WaitStreams(ctx, kv.StreamWaitOptions{
		Cursors: cursors, Wait: time.Second, MaxBytes: partitions.FetchBytes,
	})
	if err != nil {
		return 0, err
	}
	for _, f := range found.Fetched {
		if f.Err != nil {
			return 0, f.Err
		}
		cursors[f.Cursor].Offset += uint64(len(f.Messages))
		messages += uint64(len(f.Messages))
	}
	return messages, nil
}
