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
	var rows int
	var last []byte
	var failures []error
	var gauge paging.Gauge
	var tooLarge error
	err := q.Run(q.Snapshot(ctx, db), min(size, kvlimit.MaxLimit-1)+1, func(m *Match) bool {
		switch {
		case m.position == nil: // It follows the last row, so it needs no cursor.
			failures = append(failures, m.Err)
		case rows+len(failures) == size:
			next = q.scope().Cursor(last)
			return false
		case m.Err != nil:
			failures = append(failures, m.Err)
		default:
			add(m)
			rows++
		}
		if rows+len(failures) < size { // A complete page needs no more memory.
			tooLarge = gauge.Add(1, m.size)
		} else {
			last = bytes.Clone(m.position)
		}
		return tooLarge == nil
	})
	if err := cmp.Or(err, tooLarge); err != nil {
		return "", nil, err
	}
	return next, errors.Join(failures...), nil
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
