package undo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// These rules say which of the keys that differ an undo may change.

// selects reports whether any field that selects keys is set.
func (o *Options) selects() bool {
	return o.All || len(o.Prefix) > 0 || len(o.Prefixes) > 0 || o.Table != ""
}

// onlyCreates reports whether the undo leaves the keys that exist alone.
func (o *Options) onlyCreates() bool { return o.OnlyMissing || o.Delete != "" }

// prefixes returns the prefixes as they were given. That of All is empty.
func (o *Options) prefixes() [][]byte {
	if o.Table != "" {
		return [][]byte{[]byte(o.Table + "/")}
	}
	if len(o.Prefixes) > 0 {
		return o.Prefixes
	}
	return [][]byte{o.Prefix}
}

// disjointPrefixes returns sorted prefixes that select each key once.
func (o *Options) disjointPrefixes() (disjoint [][]byte) {
	for _, prefix := range slices.SortedFunc(slices.Values(o.prefixes()), bytes.Compare) {
		if !covers(disjoint, prefix) {
			disjoint = append(disjoint, prefix)
		}
	}
	return disjoint
}

func covers(prefixes [][]byte, key []byte) bool {
	return slices.ContainsFunc(prefixes, func(prefix []byte) bool { return bytes.HasPrefix(key, prefix) })
}

// namesConsumer reports whether a prefix that begins with consumerkeys.Prefix selects a key.
func (o *Options) namesConsumer(key []byte) bool {
	names := func(prefix []byte) bool { return consumerkeys.Has(prefix) && bytes.HasPrefix(key, prefix) }
	return slices.ContainsFunc(o.prefixes(), names)
}

// refusal returns an error unless the plan may be applied. A plan that passes without Overwrite only creates
// keys, each on the condition that it is still missing. So it discards no write that arrives later either.
func (p *plan) refusal() error {
	if p.opts.Overwrite || p.opts.DryRun {
		return nil
	}
	var overwrite, several error
	if p.planned[Update]+p.planned[Delete] > 0 {
		overwrite = fmt.Errorf("%w: it would create %d keys, overwrite %d and delete %d; set OnlyMissing or Overwrite",
			ErrOverwrite, p.planned[Create], p.planned[Update], p.planned[Delete])
	}
	if len(p.result.Deletes) > 0 {
		several = severalError(p.result.Deletes)
	}
	return errors.Join(overwrite, several)
}

// isTableUpkeep reports whether a present item, which may be nil, is a table's catalog or a part of its indexes.
// Those change without any write by a user, and through an interrupted undo. Call it in key order.
func (p *plan) isTableUpkeep(item *model.Item) bool {
	if item == nil {
		return false
	}
	table, section := tablecatalog.SectionOf(item.Key)
	if section == "catalog" && tablecatalog.IsCatalog(*item) {
		p.catalogs[table] = true
		return true
	}
	return section == "index" && p.catalogs[table]
}

// decideConsumer is decide for a key under consumerkeys.Prefix.
func (p *plan) decideConsumer(ctx context.Context, c *edit) (Action, error) {
	record := consumerkeys.RecordOf(c.Key)
	switch {
	case record == nil: // The key pauses the whole store. Deleting it would make a copy run its source's jobs.
		return "", nil
	case !p.opts.namesConsumer(c.Key):
		if c.Current == nil && bytes.Equal(c.Key, record) {
			c.Lost = p.foreign == 0 // That of another store has ended with its stream.
			return SkipConsumer, nil
		}
		return "", nil
	case p.opts.onlyCreates() && c.Current == nil:
		// Beside the present record, past keys would bring back finished jobs, and contradict its counts.
		if exists, err := p.hasConsumer(ctx, record); exists || err != nil {
			c.Lost = p.opts.Delete != "" // Otherwise they may be just that.
			return SkipConsumer, err
		}
	}
	return p.decide(ctx, c)
}

func (p *plan) hasConsumer(ctx context.Context, record []byte) (bool, error) {
	if exists, known := p.consumers[string(record)]; known {
		return exists, nil
	}
	_, err := p.cluster.Get(ctx, record)
	if err != nil && !errors.Is(err, model.ErrNotFound) {
		return false, err
	}
	p.consumers[string(record)] = err == nil
	return err == nil, nil
}
