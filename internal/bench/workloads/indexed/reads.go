package indexed

import (
	"context"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

// The kinds of reads. A system lists Read if its Table is Readable, and FollowerRead if it is Replicated.
// It lists UncachedRead if it also applies load.Setup.CacheBytes.
const (
	Read         load.Kind = "indexed-read"
	FollowerRead load.Kind = "indexed-follower-read"
	UncachedRead load.Kind = "indexed-uncached-read"
)

// RowsPerPage is the number of rows in a full page.
const RowsPerPage = 100

// Replica has the reads that are measured at each Level.
type Replica interface {
	// GetUser reads a row by its key. A missing row is an error.
	GetUser(ctx context.Context, id int64) (User, error)
	// QueryUsers is that of Table.
	QueryUsers(ctx context.Context, org int64) (int, error)
}

// Readable is a Table with all kinds of reads.
type Readable interface {
	Table
	// Reader returns the reads, which are valid until the Table's files are closed.
	Reader() Reader
	// ReplaceUsers overwrites rows in one durable transaction. Their indexed values must be unchanged. It may run
	// concurrently with reads.
	ReplaceUsers(ctx context.Context, users []User) error
}

// Reader has all kinds of reads.
type Reader interface {
	Replica
	// FindUser reads a row through the unique index. A missing row is an error.
	FindUser(ctx context.Context, email string) (User, error)
	// PageUsers decodes up to RowsPerPage rows from an ID on, and counts them.
	PageUsers(ctx context.Context, from int64) (int, error)
	// PageByOrg is like PageUsers, in the order of the plain index from an organization on.
	PageByOrg(ctx context.Context, from int64) (int, error)
	// CountUsers counts all rows, without decoding them.
	CountUsers(ctx context.Context) (int, error)
	// CountByOrg counts the rows of the organizations in [from, to), through the plain index.
	CountByOrg(ctx context.Context, from, to int64) (int, error)
}

// Routed is a Readable with the ways to read that only LedgerKV has.
type Routed interface {
	// Handle returns the reads through Host.DB, on a node with a replica. It prepares the table through that handle.
	Handle(ctx context.Context) (Reader, error)
	// QueryInTx and CountInTx are QueryUsers and CountUsers, each in a read-only transaction.
	QueryInTx(ctx context.Context, org int64) (int, error)
	CountInTx(ctx context.Context) (int, error)
	// PutWithTTL replaces rows in one transaction, and makes them expire.
	PutWithTTL(ctx context.Context, users []User, ttl time.Duration) error
}

// Level says how old the result of a read may be.
type Level string

// The levels.
const (
	Linearizable Level = "linearizable"
	// Recent is at most MaxStaleness old.
	Recent Level = "100ms"
	Local  Level = "local"
)

// MaxStaleness is the bound of Recent.
const MaxStaleness = 100 * time.Millisecond

// Replicated is a Table on several nodes.
type Replicated interface {
	// Follower returns a follower that reads at a level. The follower has all rows that were loaded before the call.
	Follower(ctx context.Context, level Level) (Replica, error)
}
