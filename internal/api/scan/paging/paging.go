package paging

import (
	"bytes"
	"context"
	"iter"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// pageBytes is the approximate size of a page.
const pageBytes = 1 << 20

// Store is the source of a read: a kv.Store, a client.Client or a machine.
type Store interface {
	// Range reads the keys that opts select.
	Range(ctx context.Context, opts model.RangeOptions) (model.RangeResult, error)
}

// NoKeys selects nothing. Reading it returns the store's revision, and needs no right on any key.
func NoKeys(level model.ReadLevel) model.RangeOptions {
	return model.RangeOptions{From: []byte{1}, To: []byte{0}, Level: level}
}

// Read yields the items that opts select in pages, all at the revision of the first page. It yields
// up to limit items, or all of them if limit is 0, and ignores opts.Limit. An error is the last
// element.
func Read(ctx context.Context, store Store, opts model.RangeOptions, limit uint64) iter.Seq2[model.RangeResult, error] {
	return func(yield func(model.RangeResult, error) bool) {
		opts := opts
		opts.From, opts.To = opts.Bounds()
		opts.Prefix = nil
		if opts.MaxBytes == 0 {
			opts.MaxBytes = pageBytes
		}
		for left := limit; ; {
			opts.Limit = int(min(left, kvlimit.MaxLimit))
			page, err := store.Range(ctx, opts)
			var last []byte // a copy, as the caller may change the items
			if len(page.Items) > 0 {
				last = bytes.Clone(page.Items[len(page.Items)-1].Key)
			}
			if !yield(page, err) || err != nil || !page.More || last == nil {
				return
			}
			if left -= min(left, uint64(len(page.Items))); limit > 0 && left == 0 {
				return
			}
			if opts.Reverse {
				opts.To = last
			} else {
				opts.From = append(last, 0)
			}
			opts.Revision, opts.Level = page.Revision, model.AtLeastRevision(page.Revision)
		}
	}
}

// Current returns the first batch of a watch with opts.Initial: an event for each selected key, at
// the newest revision.
func Current(ctx context.Context, store Store, opts model.WatchOptions) (model.WatchBatch, error) {
	var batch model.WatchBatch
	var gauge Gauge
	for page, err := range Read(ctx, store, model.RangeOptions{Prefix: opts.Prefix, From: opts.From, To: opts.To}, 0) {
		if err == nil && page.More {
			err = gauge.Add(len(page.Items), Size(page.Items))
		}
		if err != nil {
			return model.WatchBatch{}, err
		}
		batch.Revision = page.Revision
		for _, item := range page.Items {
			batch.Events = append(batch.Events, model.Event{Item: item})
		}
	}
	return batch, nil
}
