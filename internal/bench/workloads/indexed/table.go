package indexed

import (
	"context"
	"strconv"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

// The kinds of operations on a Table. A system lists both, or neither.
const (
	Insert load.Kind = "indexed-insert"
	Query  load.Kind = "indexed-query"
)

// FirstUse is a capability. A system lists it if its Start opens a Table that another process has left in Setup.Dir.
const FirstUse load.Kind = "indexed-first-use"

// RowsPerOrg is the number of rows that a query returns.
const RowsPerOrg = 20

// User is a row of about 130 bytes. ID is its key. Email has a unique index, and Org a plain one.
type User struct {
	ID, Org, Created  int64
	Email, Name, Note string
}

// NewUser returns a row of a table that is loaded with the IDs from 0 to orgs×RowsPerOrg. The emails are in
// random order, and an organization's rows are spread over the table. Rows with higher IDs belong to other
// organizations, so that they change no query's result.
func NewUser(id, orgs int64) User {
	scattered := scatter(id)
	return User{
		ID:      id,
		Org:     id/(orgs*RowsPerOrg)*orgs + id%orgs,
		Created: 1_700_000_000 + id,
		Email:   Email(id),
		Name:    "User " + strconv.FormatInt(id, 10),
		Note: "invited by " + strconv.FormatUint(scattered*scattered, 16) +
			" with the single-use code " + strconv.FormatUint(^scattered*31, 16),
	}
}

// Email returns the email of the row with an ID.
func Email(id int64) string { return strconv.FormatUint(scatter(id), 36) + "@example.com" }

// scatter multiplies by an odd factor, which keeps different IDs different.
func scatter(id int64) uint64 { return uint64(id) * 0x9e3779b97f4a7c15 }

// Table is a load.Cluster with a table of users. Only InsertUser and QueryUsers are called concurrently.
type Table interface {
	// PrepareUsers creates the table and its indexes, unless they exist.
	PrepareUsers(ctx context.Context) error
	// LoadUsers inserts rows in one durable transaction. It fails if an ID or an email is taken.
	LoadUsers(ctx context.Context, users []User) error
	// InsertUser is like LoadUsers with one row. Concurrent calls may share a transaction.
	InsertUser(ctx context.Context, user User) error
	// QueryUsers finds an organization's rows through the index, decodes them and counts them.
	QueryUsers(ctx context.Context, org int64) (int, error)
	// CloseFiles closes the database cleanly, and OpenFiles opens it again. They need the shape OneNode.
	CloseFiles(ctx context.Context) error
	OpenFiles(ctx context.Context) error
}
