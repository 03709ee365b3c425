package server

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/serve/overview"
)

// Table is a table that a program adds to the cluster page; see [PortOptions.Tables].
type Table struct {
	Title   string
	Columns []string
	// Rows have one cell for each column. A cell is a string or an integer.
	Rows [][]any
	// Empty is the text to show if there are no rows.
	Empty string
}

// tables returns the program's tables for the cluster page.
func (s *Server) tables(ctx context.Context) []overview.Table {
	if s.opts.Tables == nil {
		return nil
	}
	var tables []overview.Table
	for _, t := range s.opts.Tables(ctx) {
		tables = append(tables, overview.Table(t))
	}
	return tables
}
