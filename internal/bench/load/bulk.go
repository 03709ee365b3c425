package load

import (
	"context"
	"time"
)

// Bulk is a capability, not an operation. If a system lists it, its clusters are BulkWriters.
const Bulk Kind = "bulk"

// BulkExpiring is a capability too. If a system lists it, its clusters are ExpiringLoaders.
const BulkExpiring Kind = "bulk-expiring"

// ExpiringLoader is a BulkWriter that can give each loaded row a deadline.
type ExpiringLoader interface {
	// LoadExpiringRows is LoadRows, and calls deadline once for each row.
	LoadExpiringRows(ctx context.Context, n int, deadline func() time.Time) (int, error)
}

// BulkWriter is a Cluster with a table that has three indexes, one of them unique.
type BulkWriter interface {
	// PrepareRows creates the empty table and its indexes.
	PrepareRows(ctx context.Context) error
	// LoadRows writes the rows with the numbers in [0, n), and returns how many it has written.
	LoadRows(ctx context.Context, n int) (int, error)
	// DeleteRows deletes the loaded rows by a query of an index, and returns their number.
	DeleteRows(ctx context.Context) (int, error)
	// PutRowAfter writes a row whose key follows that of a loaded row. DeleteRows leaves it.
	PutRowAfter(ctx context.Context, number int) error
	// CountRows returns the number of rows. It fails if an index has another number of entries.
	CountRows(ctx context.Context) (int, error)
}
