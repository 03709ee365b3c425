package console

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// changeList is a feed of the changes under a prefix.
type changeList struct {
	feed
	Prefix   []byte
	Path     []pathPart
	Narrowed bool

	v     *visit
	spans service.Spans
	// skip is how many of the last changes of the window's newest revision were on earlier pages.
	skip int
}

func (v *visit) changes() (any, error) {
	v.chooseStore()
	prefix, window, skip := v.prefix(), v.newFeed(), int(min(v.number("skip"), 1<<30))
	spans, narrowed := v.c.Service.Readable(v.caller.Who, v.Group, prefix)
	// This is not OpWatch, whose caller would have to check the rights again after reading.
	r := service.Request{Op: service.OpRange, Txn: spans, Invalid: kv.RangeOptions{Prefix: prefix}.Validate()}
	return read(v, r, func(ctx context.Context, _ *service.Request, g service.Group) (*changeList, error) {
		l := &changeList{feed: window, Prefix: prefix, Path: pathOf(prefix), Narrowed: narrowed,
			v: v, spans: spans, skip: skip}
		compacted, newest := kvmachine.Revisions(g.Replica)
		l.open(v, g, uint64(compacted)+1, uint64(newest)+1)
		if l.Replaced {
			l.skip = 0
		}
		return l, l.search(ctx, g)
	})
}

var errOutOfTime = errors.New("the search has used up its time")

// search fills the page. The history can only be read forward, so it reads growing intervals from
// the newest revision back, until the page is full or scanTime has passed.
func (l *changeList) search(ctx context.Context, g service.Group) error {
	var deadline time.Time // none for the first interval, so that every page makes progress
	rest, skip := l.before, 0
	for size, start := uint64(1), time.Now(); rest > l.from && len(l.Rows) <= feedRows; size *= 4 {
		from := rest - min(size, rest-l.from)
		rows, err := l.readInterval(ctx, g, from, rest, deadline)
		if removed(err) { // meanwhile
			compacted, _ := kvmachine.Revisions(g.Replica)
			l.First = max(l.First, uint64(compacted)+1)
			break
		} else if errors.Is(err, errOutOfTime) { // the next page continues from here
			break
		} else if err != nil {
			return err
		}
		l.Rows, rest, deadline = append(l.Rows, rows...), from, start.Add(scanTime)
	}
	if len(l.Rows) > feedRows {
		next := l.Rows[feedRows].Position
		if l.Rows, rest = l.Rows[:feedRows], next+1; rest == l.before {
			skip = l.skip
		}
		for _, row := range l.Rows {
			if row.Position == next {
				skip++
			}
		}
	}
	l.close(l.v, rest, skip, "prefix", l.Prefix)
	if !l.v.Live && len(l.Rows) == 0 {
		l.v.More = l.Older
	}
	return nil
}

// readInterval returns the last changes in the revisions [from, to), newest first, at most one more
// than a page has.
func (l *changeList) readInterval(
	ctx context.Context, g service.Group, from, to uint64, deadline time.Time,
) (rows []feedRow, _ error) {
	// A watch of the prefix alone would search the whole history in one call.
	watcher := kvmachine.NewWatcher(g.Replica, kv.WatchOptions{Revision: kv.Revision(from)}, func() {})
	defer watcher.Close()
	for next := from; next < to; {
		if !deadline.IsZero() && time.Now().After(deadline) {
			return nil, errOutOfTime
		}
		hold := budget.From(ctx)
		batch, err := budget.Load(ctx, hold, func() (model.WatchBatch, error) {
			batch, _, _, err := kvmachine.NextCharged(watcher, hold)
			return batch, err
		})
		if err != nil {
			return nil, err
		}
		if len(batch.Events) == 0 {
			break
		}
		rows, next = append(l.lastRows(batch.Events, to), rows...), uint64(batch.Revision)+1
		rows = rows[:min(len(rows), feedRows+1)]
	}
	return rows, nil
}

// lastRows is readInterval for one batch.
func (l *changeList) lastRows(events []model.Event, to uint64) (rows []feedRow) {
	skip := l.skip
	for _, e := range slices.Backward(events) {
		revision := uint64(e.Item.ModRevision)
		switch {
		case len(rows) > feedRows:
			return rows
		case revision >= to || !l.spans.Contains(e.Item.Key):
		case revision == l.before-1 && skip > 0:
			skip--
		case e.Deleted:
			rows = append(rows, feedRow{Position: revision, Kind: "delete", Key: bytes.Clone(e.Item.Key)})
		default:
			rows = append(rows, feedRow{Position: revision, Kind: "put", Key: bytes.Clone(e.Item.Key),
				Preview: previewHTML(e.Item.Value), Size: len(e.Item.Value)})
		}
	}
	return rows
}

// lastDelete searches the revisions below before for the last delete of a key, for at most scanTime. It returns 0
// if it finds none. complete then reports whether it has searched all stored revisions.
func lastDelete(ctx context.Context, g service.Group, key []byte, before uint64) (_ uint64, complete bool, _ error) {
	l := changeList{spans: service.Spans{{From: key, To: append(slices.Clip(key), 0)}}}
	compacted, _ := kvmachine.Revisions(g.Replica)
	first := uint64(compacted) + 1
	var deadline time.Time // none for the first interval, so that a recent delete is found however busy the node is
	for size, start := uint64(16), time.Now(); before > first; size *= 4 {
		from := before - min(size, before-first)
		rows, err := l.readInterval(ctx, g, from, before, deadline)
		if errors.Is(err, errOutOfTime) || removed(err) {
			return 0, false, nil
		} else if err != nil {
			return 0, false, err
		}
		if i := slices.IndexFunc(rows, func(row feedRow) bool { return row.Kind == "delete" }); i >= 0 {
			return rows[i].Position, true, nil
		}
		before, deadline = from, start.Add(scanTime)
	}
	return 0, true, nil
}

// LinkOf returns the address of the value that a change has written or deleted.
func (l *changeList) LinkOf(row feedRow) string {
	if row.Kind == "delete" {
		row.Position--
	}
	return l.v.Link("key", "key", row.Key, "at", row.Position)
}
