package data

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

var emptyRange = paging.NoKeys(client.Linearizable)

// watchDelete calls remove, which deletes the keys in spans, and reports its progress. The command does not split the
// delete, since only the store can tell whether it must be atomic, and the user may lack the right to read.
func watchDelete(
	ctx context.Context, store paging.Store, w *connect.Work, spans []model.Span,
	remove func() (model.DeleteResult, error),
) (model.DeleteResult, error) {
	brief, cancel := connect.Brief(ctx)
	defer cancel()
	before, err := store.Range(brief, emptyRange)
	if errors.Is(err, context.DeadlineExceeded) { // A node that merely refuses the read may still accept the delete.
		return model.DeleteResult{}, err
	}
	d := deletion{store: store, progress: w.Progress, started: time.Now(), rest: slices.Clone(spans)}
	d.begin(before, err)
	stop := w.Poll(ctx, d.probe)
	result, err := remove()
	stop()
	if _, limited := ctx.Deadline(); limited && errors.Is(err, client.ErrUncertain) {
		// The error says what was done, and the last probe may be many steps behind.
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastProbeTime)
		defer cancel()
		d.probe(last)
	}
	return result, err
}

// lastProbeTime is how long a delete that --timeout has ended may take to find out how far it came.
const lastProbeTime = time.Second

// probeBytes is the size of the pages in which a probe looks for the position of a delete.
const probeBytes = 16 << 10

// unreadableDeleteTime is how long new revisions count as progress of a delete whose keys the user may not read. It is
// limited because they may be other clients' writes.
const unreadableDeleteTime = 10 * time.Minute

// deletion follows a running delete, which removes keys in ascending order.
type deletion struct {
	store    paging.Store
	progress func(format string, args ...any)
	started  time.Time
	// began is the first revision that the command has learned, if known is true.
	began model.Revision
	known bool
	// rest is what the delete had not reached at the last probe, and deleted counts the keys before it.
	rest    []model.Span
	deleted int
	// unreadable is true if the user may not read the keys. The evidence is then a revision above seen.
	unreadable bool
	seen       model.Revision
}

// begin takes the outcome of a read of emptyRange as the point from which the delete is followed.
func (d *deletion) begin(now model.RangeResult, err error) {
	d.began = now.Revision
	d.seen = now.Revision
	d.known = err == nil
}

// probe reports any progress. A read that fails is no evidence, and the delete returns its own error.
func (d *deletion) probe(ctx context.Context) {
	switch {
	case !d.known:
		d.begin(d.store.Range(ctx, emptyRange))
	case !d.unreadable:
		d.unreadable = errors.Is(d.follow(ctx), client.ErrDenied)
	case time.Since(d.started) < unreadableDeleteTime:
		if now, err := d.store.Range(ctx, emptyRange); err == nil && now.Revision > d.seen {
			d.seen = now.Revision
			d.progress("the store is at revision %d", now.Revision)
		}
	}
}

// follow moves rest to the position of the delete, and counts the keys that it has passed.
func (d *deletion) follow(ctx context.Context) error {
	for len(d.rest) > 0 {
		span := d.rest[0]
		next, err := d.firstOldKey(ctx, span)
		if err != nil || (next != nil && bytes.Equal(next, span.From)) {
			return err
		}
		passed := client.RangeOptions{From: span.From, To: span.To, CountOnly: true, Revision: d.began}
		if next != nil {
			passed.To = next
		}
		gone, err := d.store.Range(ctx, passed)
		if err != nil && !errors.Is(err, client.ErrCompacted) {
			return err
		}
		if gone.Count > 0 || err != nil {
			d.deleted += gone.Count
			d.progress("deleted at least %d keys", d.deleted)
		}
		if next != nil {
			d.rest[0].From = next
			return nil
		}
		d.rest = d.rest[1:]
	}
	return nil
}

// firstOldKey returns the first key that is left of those that a span had when the delete began, or nil. Newer keys say
// nothing, since they may have been written behind the delete.
func (d *deletion) firstOldKey(ctx context.Context, span model.Span) ([]byte, error) {
	opts := client.RangeOptions{From: span.From, To: span.To, KeysOnly: true, MaxBytes: probeBytes}
	for page, err := range paging.Read(ctx, d.store, opts, 0) {
		if err != nil {
			return nil, err
		}
		for _, item := range page.Items {
			if item.CreateRevision <= d.began {
				return item.Key, nil
			}
		}
	}
	return nil, nil
}
