package console

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/table/tableview"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A page examines up to tableview.MaxCount rows and readBytes. It examines untimedTableRows however busy the node is,
// and the others only within scanTime.
const untimedTableRows = 1000

// rowSearch is what a table's page has found among the rows that it has examined.
type rowSearch struct {
	// Where has the conditions as the form shows them.
	Where    string
	Counting bool
	// Count includes the matches of earlier pages, and Undecided their rows that could not be compared.
	Count, Undecided uint64
	// Mistake says why the conditions can't be right, and Hint why they may not be what the viewer means. plausible is
	// set once the rows of a page have shown no mistake, which those of a later page then can't show either.
	Mistake, Hint string
	plausible     bool
}

func (v *visit) rowSearch() rowSearch {
	s := rowSearch{Where: v.query.Get("where"), Counting: v.query.Has("count"), plausible: v.query.Has("plausible")}
	// Only the link to the next page sets these, and anything else counts as 0.
	s.Count, _ = strconv.ParseUint(v.query.Get("counted"), 10, 63)
	s.Undecided, _ = strconv.ParseUint(v.query.Get("undecided"), 10, 63)
	return s
}

// readRows lists or counts the matching rows, until the page is full or has done its share of work.
func (p *tablePage) readRows(ctx context.Context, v *visit) error {
	filter, err := p.Filter(tableview.SplitConditions(p.Where), maxJSONHTML)
	if err != nil {
		return err
	}
	var last tableview.Row
	var examined, size int
	var more bool
	deadline := time.Now().Add(scanTime)
	for row, err := range p.Selection.Rows(ctx) {
		if err != nil {
			return err
		}
		late := examined >= untimedTableRows && time.Now().After(deadline)
		more = late || len(p.Rows) == pageRows || examined == tableview.MaxCount || size > readBytes
		if more {
			break
		}
		examined++
		size += len(row.Item.Value)
		last = row
		if !row.Expired {
			p.examine(v, filter, row)
		}
	}
	p.judge(filter)
	if more {
		p.Next = v.With("after", last.Cursor(), "counted", p.Count, "undecided", p.Undecided, "plausible", p.plausible)
	}
	if len(p.Rows) < pageRows {
		v.More = p.Next
	}
	return nil
}

// judge sets Mistake, Hint and plausible, after the filter has seen the page's rows.
func (s *rowSearch) judge(filter *tableview.Filter) {
	if mistake, ok := errors.AsType[*model.InvalidError](filter.Mistake()); ok && !s.plausible {
		s.Mistake = mistake.Problem
		return
	}
	s.plausible = s.plausible || filter.HasDecoded()
	if s.Count == 0 {
		s.Hint = filter.Hint()
	}
}

func (p *tablePage) examine(v *visit, filter *tableview.Filter, row tableview.Row) {
	match, err := filter.Match(row)
	switch {
	case err != nil:
		p.Undecided++
	case !match:
	case !p.Counting:
		p.Rows = append(p.Rows, p.describe(v, row))
		p.Count++
	case row.Item.ModRevision != 0: // An index may list a row that does not exist.
		p.Count++
	}
}
