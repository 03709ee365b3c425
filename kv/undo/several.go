package undo

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// maxListed limits Result.Deletes.
const maxListed = 100

// needTrace makes sure that p.trace has followed the changes since the past state.
func (p *plan) needTrace(ctx context.Context) (err error) {
	if p.trace != nil {
		return nil
	}
	if p.trace, err = newTrace(ctx, p.cluster, p.opts, p.result.Revision); err != nil {
		return err
	}
	p.trace.foreign = p.foreign
	return p.trace.run(ctx)
}

// findSeveral sets Result.Deletes unless the keys to create are known to be those of one delete.
func (p *plan) findSeveral(ctx context.Context) error {
	if p.opts.Overwrite || p.opts.ReviveAll || p.opts.Delete != "" || p.planned[Create] < 2 {
		return nil
	}
	if p.trace != nil { // It ran before the last of the present keys were read.
		if err := p.trace.readHistory(ctx, true); err != nil {
			return err
		}
	} else if one, err := p.wentInOneRevision(ctx); one || err != nil {
		return err
	}
	if err := p.needTrace(ctx); err != nil {
		return err
	}
	deletes, err := p.deletesIn(p.trace)
	switch {
	case len(deletes) > 1:
		p.result.Deletes = deletes
	case len(deletes) == 1 && deletes[0].ID == "" && deletes[0].Keys > 1 && p.foreign == 0:
		p.result.Deletes = deletes // Only the keys of another store are known to have gone together, with that store.
	}
	return err
}

// wentInOneRevision spares the usual undo a replay of the log.
func (p *plan) wentInOneRevision(ctx context.Context) (bool, error) {
	if p.foreign != 0 {
		return false, nil
	}
	t, err := newTrace(ctx, p.cluster, p.opts, p.result.Revision)
	if err != nil {
		return false, err
	}
	defer t.notes.Close()
	if err := t.readHistory(ctx, false); err != nil || t.gap {
		return false, err
	}
	deletes, err := p.deletesIn(t)
	return len(deletes) == 1 && deletes[0].ID != "", err
}

// deletesIn groups the keys to create by what has removed them last. The keys of unknown deletes come first.
func (p *plan) deletesIn(t *trace) (all []LargeDelete, _ error) {
	byHead := map[model.Revision]*LargeDelete{}
	var newest model.Revision
	err := p.each(func(e *edit) error {
		if e.Action != Create {
			return nil
		}
		r, err := t.notes.removal(e.Key)
		if err != nil || (r.revision != 0 && r.head == 0) || (len(byHead) == maxListed && r.head > newest) {
			return err
		}
		d := byHead[r.head]
		if d == nil {
			if len(byHead) == maxListed { // The mistake is among the oldest.
				delete(byHead, newest)
			}
			d = &LargeDelete{Revision: r.head, Time: r.at, Prefix: bytes.Clone(e.Key)}
			byHead[r.head] = d
			newest = slices.Max(slices.Collect(maps.Keys(byHead)))
		}
		d.Keys++
		d.Prefix = commonPrefix(d.Prefix, e.Key)
		d.LastRevision = max(d.LastRevision, r.revision)
		if r.at.Before(d.Time) {
			d.Time = r.at
		}
		return nil
	})
	for _, head := range slices.Sorted(maps.Keys(byHead)) {
		d := *byHead[head]
		id := deleteID{first: head, last: d.LastRevision, minKeys: defaultMinKeys}
		if p.isFormer {
			id.store = p.foreign
			d.Revision, d.LastRevision = 0, 0
		}
		if head != 0 {
			d.ID = id.String()
		}
		all = append(all, d)
	}
	return all, err
}

func severalError(deletes []LargeDelete) error {
	const shown = 5
	var words []string
	for _, d := range deletes[:min(len(deletes), shown)] {
		words = append(words, fmt.Sprintf("%d from %s", d.Keys, cmp.Or(d.ID, "unknown deletes")))
	}
	if len(deletes) > shown {
		words = append(words, "...")
	}
	return fmt.Errorf("%w (%s); set Delete to the ID of one, or ReviveAll", ErrSeveralDeletes, strings.Join(words, ", "))
}
