package undo

import (
	"bytes"
	"context"
	"iter"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	pageBytes = 1 << 20
	// findKeys is how many keys find reads at a time.
	findKeys = 64
)

func spanOf(prefix []byte) model.Span { return model.Span{From: prefix, To: model.PrefixEnd(prefix)} }

// cursor reads a span in pages. Unlike package paging, it reads each page of the latest state at
// its own revision, so that a compaction can't stop it. Each write checks its key anyway.
type cursor struct {
	store paging.Store
	opts  model.RangeOptions
	items []model.Item
	ended bool
	// last is the revision of the last page.
	last model.Revision
}

func newCursor(store paging.Store, keys model.Span, revision model.Revision) *cursor {
	opts := model.RangeOptions{From: keys.From, To: keys.To, Revision: revision, MaxBytes: pageBytes}
	return &cursor{store: store, opts: opts}
}

// peek returns the next item, or nil at the end.
func (c *cursor) peek(ctx context.Context) (*model.Item, error) {
	if len(c.items) == 0 && !c.ended {
		page, err := c.store.Range(ctx, c.opts)
		if err != nil {
			return nil, err
		}
		c.items, c.ended, c.last = page.Items, !page.More || len(page.Items) == 0, page.Revision
		if !c.ended {
			c.opts.From = append(bytes.Clone(c.items[len(c.items)-1].Key), 0)
		}
	}
	if len(c.items) == 0 {
		return nil, nil
	}
	return &c.items[0], nil
}

// all yields the remaining items. An error is the last element.
func (c *cursor) all(ctx context.Context) iter.Seq2[*model.Item, error] {
	return func(yield func(*model.Item, error) bool) {
		for {
			item, err := c.peek(ctx)
			if (item == nil && err == nil) || !yield(item, err) || err != nil {
				return
			}
			c.items = c.items[1:]
		}
	}
}

// finder reads single keys under a prefix. Keys in ascending order share their requests.
type finder struct {
	store    paging.Store
	revision model.Revision
	end      []byte
	// items are all the keys in [from, to), as of the revision read.
	from, to []byte
	items    []model.Item
	read     model.Revision
}

// find returns a key's item at atLeast or later, or nil.
func (f *finder) find(ctx context.Context, key []byte, atLeast model.Revision) (*model.Item, error) {
	if len(key) > kvlimit.MaxKeyBytes {
		return nil, nil
	}
	if bytes.Compare(key, f.from) < 0 || bytes.Compare(key, f.to) >= 0 || f.read < atLeast {
		page, err := f.store.Range(ctx,
			model.RangeOptions{From: key, To: f.end, Revision: f.revision, Limit: findKeys, MaxBytes: pageBytes})
		if err != nil {
			return nil, err
		}
		f.from, f.to = key, f.end
		f.items = page.Items
		f.read = page.Revision
		if page.More && len(page.Items) > 0 {
			f.to = keyAfter(page.Items[len(page.Items)-1].Key)
		}
	}
	byKey := func(item model.Item, key []byte) int { return bytes.Compare(item.Key, key) }
	if i, found := slices.BinarySearchFunc(f.items, key, byKey); found {
		return &f.items[i], nil
	}
	return nil, nil
}
