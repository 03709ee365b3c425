package chores

import "context"

// The chores. Each needs those before it in All.
const (
	Nothing      = "nothing"
	LoadKeys     = "load keys"
	DeletePrefix = "delete the prefix"
	Compact      = "compact"
	LoadTable    = "load a table"
	BuildIndex   = "build an index"
	DeleteRows   = "delete by a query"
	DropTable    = "drop the table"
	LoadLease    = "load a lease"
	EndLease     = "end a lease"
)

// All has the chores in their order.
var All = []string{
	Nothing, LoadKeys, DeletePrefix, Compact, LoadTable, BuildIndex, DeleteRows, DropTable, LoadLease, EndLease,
}

// Cluster is a load.Cluster that can do the chores.
type Cluster interface {
	// Chores returns a function for each of All. They use that many keys. The table has a fifth as many rows, of which
	// the query deletes half, and the lease has a tenth as many keys.
	Chores(ctx context.Context, keys int) (map[string]func() error, error)
}
