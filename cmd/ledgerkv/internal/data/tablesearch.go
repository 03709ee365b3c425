package data

import (
	"context"
	"fmt"
	"io"
	"iter"
	"strings"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/table/tableview"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// conditions is the flag --where, which may be repeated.
type conditions []string

func (c *conditions) String() string { return strings.Join(*c, " ") }

func (c *conditions) Set(text string) error {
	*c = append(*c, text)
	return nil
}

// rowSearch applies the flag --where to the rows of a query.
type rowSearch struct {
	table     *tableview.Table
	selection *tableview.Selection
	filter    *tableview.Filter
	activity  *output.Activity
	warnings  io.Writer
	// read counts all rows, and undecided those that could not be compared.
	read, undecided uint64
}

// matches yields the rows that meet the conditions. It reports and skips those that can't be decoded.
func (s *rowSearch) matches(ctx context.Context) iter.Seq2[tableview.Row, error] {
	return func(yield func(tableview.Row, error) bool) {
		for row, err := range s.selection.Rows(ctx) {
			if err != nil {
				yield(row, err)
				return
			}
			s.read++
			s.activity.Set(fmt.Sprintf("read %d rows", s.read))
			match, err := s.filter.Match(row)
			if err != nil {
				s.undecided++
				fmt.Fprintf(s.warnings, "row %s: %s\n", describeRow(s.table, row).name(), output.OrDash(err.Error()))
			}
			if match && !yield(row, nil) {
				return
			}
		}
	}
}

// doubt returns why the result may not be what was asked for, or nil. It only warns of a filter that may be right.
func (s *rowSearch) doubt() error {
	if s.undecided > 0 {
		return fmt.Errorf("%d of the %d rows could not be decoded, and were left out", s.undecided, s.read)
	}
	if err := s.filter.Mistake(); err != nil {
		return err
	}
	warnOfTable(s.warnings, s.table.Name, s.filter.Hint())
	return nil
}

// printCount prints the number of matching rows.
func (s *rowSearch) printCount(ctx context.Context, w io.Writer, format output.Format) error {
	var count uint64
	for row, err := range s.matches(ctx) {
		if err != nil {
			return err
		}
		if row.Item.ModRevision != 0 { // An index may list a row that does not exist.
			count++
		}
	}
	if err := s.filter.Mistake(); err != nil {
		return err
	}
	var err error
	if format == output.JSON {
		err = output.WriteJSONLine(w, struct {
			Revision model.Revision `json:"revision"`
			Pending  int            `json:"pending"`
			Count    uint64         `json:"count"`
		}{s.table.Revision(), s.selection.Pending.N, count})
	} else {
		_, err = fmt.Fprintln(w, count)
	}
	if err != nil {
		return err
	}
	return s.doubt()
}
