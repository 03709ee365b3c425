package console

import (
	"context"
	"strconv"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/table/tableview"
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
	// Unseen says that a field may be misspelled.
	Unseen string
}

func (v *visit) rowSearch() rowSearch {
	s := rowSearch{Where: v.query.Get("where"), Counting: v.query.Has("count")}
	if s.Counting { // Only the link to the next page sets these, and anything else counts as 0.
		s.Count, _ = strconv.ParseUint(v.query.Get("counted"), 10, 63)
		s.Undecided, _ = strconv.ParseUint(v.query.Get("undecided"), 10, 63)
	}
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
	deadline := time.Now().Add(scanTime)
	for row, err := range p.Selection.Rows(ctx) {
		if err != nil {
			return err
		}
		late := examined >= untimedTableRows && time.Now().After(deadline)
		if late || len(p.Rows) == pageRows || examined == tableview.MaxCount || size > readBytes {
			p.Next = v.With("after", last.Cursor())
			if p.Counting {
				p.Next = v.With("after", last.Cursor(), "counted", p.Count, "undecided", p.Undecided)
			}
			break
		}
		examined++
		size += len(row.Item.Value)
		last = row
		if !row.Expired {
			p.examine(v, filter, row)
		}
	}
	if err := filter.Unseen(); err != nil {
		p.Unseen = err.Error()
	}
	return nil
}

func (p *tablePage) examine(v *visit, filter *tableview.Filter, row tableview.Row) {
	match, err := filter.Match(row)
	switch {
	case err != nil:
		p.Undecided++
	case !match:
	case !p.Counting:
		p.Rows = append(p.Rows, p.describe(v, row))
	case row.Item.ModRevision != 0: // An index may list a row that does not exist.
		p.Count++
	}
}
