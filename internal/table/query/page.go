package query

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablekey"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// First calls take with the first match. Its error wraps model.ErrNotFound if there is none.
func (q *Selection) First(from source.Source, take func(*Match) (more bool)) error {
	visited, err := q.run(from, 1, take)
	if err == nil && !visited {
		err = fmt.Errorf("table %s: no row matches the query: %w", q.table.schema.Name, model.ErrNotFound)
	}
	return err
}

// Page calls add for each row of a page. It returns the errors of single rows apart from an error that voids the page.
func (q *Selection) Page(
	ctx context.Context, db model.DB, size int, add func(*Match),
) (next string, _, _ error) {
	if size < 1 {
		return "", nil, q.table.schema.Invalid("page size", fmt.Errorf("expected at least 1, found %d", size))
	}
	p := pager{size: size, add: add}
	err := q.Run(q.Snapshot(ctx, db), min(size, kvlimit.MaxLimit-1)+1, p.visit)
	if err := cmp.Or(err, p.tooLarge); err != nil {
		return "", nil, err
	}
	if p.more {
		next = q.scope().Cursor(p.last)
	}
	return next, errors.Join(p.failures...), nil
}

// pager collects a page.
type pager struct {
	size int
	add  func(*Match)

	rows     int
	failures []error
	// last is the last position of a full page. more is set if a match follows it.
	last     []byte
	more     bool
	gauge    paging.Gauge
	tooLarge error
}

func (p *pager) visit(m *Match) (more bool) {
	switch {
	case m.position == nil: // It follows the last row, so it needs no cursor.
		p.failures = append(p.failures, m.Err)
	case p.rows+len(p.failures) == p.size:
		p.more = true
		return false
	case m.Err != nil:
		p.failures = append(p.failures, m.Err)
	default:
		p.add(m)
		p.rows++
	}
	if p.rows+len(p.failures) < p.size { // A complete page needs no more memory.
		p.tooLarge = p.gauge.Add(1, m.size)
	} else {
		p.last = bytes.Clone(m.position)
	}
	return p.tooLarge == nil
}

// Resume selects the rows after a cursor of Page. An empty cursor skips no rows.
//
//go:noinline
func (q *Selection) Resume(cursor string) *Selection {
	c := *q
	c.cursor = cursor
	return &c
}

func (q *Selection) scope() tablekey.Scope {
	scope := tablekey.Scope{Table: q.table.schema.Name, From: q.from, To: q.to, Reverse: q.reverse}
	if q.index != nil {
		scope.Index = q.index.Name
	}
	return scope
}

// resolved returns the query with the position of its cursor, or the error of an argument. The cursor is checked only
// when the query runs, because Reversed or a bound may follow Resume.
func (q *Selection) resolved() (*Selection, error) {
	if q.err != nil {
		return nil, q.err
	}
	if q.cursor == "" || q.after != "" { // A Delete moves on from the cursor.
		return q, nil
	}
	position, err := q.scope().Position(q.cursor)
	if err != nil {
		return nil, q.table.schema.Invalid("cursor", err)
	}
	c := *q
	c.after = position
	return &c, nil
}
