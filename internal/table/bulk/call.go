package bulk

import "github.com/ledgerkv/ledgerkv/internal/table/source"

// Options are those of table.BulkOptions that concern the batches.
type Options struct {
	BatchRows int
	Progress  func(rows int)
}

// Call is one call that writes many rows.
type Call struct {
	Opts Options
	// rows counts the rows of the committed batches.
	rows int
}

// Committed counts a batch.
func (b *Call) Committed(rows int) {
	b.rows += rows
	if b.Opts.Progress != nil {
		b.Opts.Progress(b.rows)
	}
}

// Result returns the number of committed rows, and an error that doesn't deny them.
func (b *Call) Result(err error) (int, error) {
	if b.rows > 0 {
		err = source.AfterBatches(err)
	}
	return b.rows, err
}
