package survey

import (
	"context"
	"time"
)

// Path is how the steps reach the store.
type Path string

// The paths.
const (
	Store   Path = "store"
	Handle  Path = "handle"
	Client  Path = "client"
	Command Path = "command"
)

// Step is the use of one feature.
type Step struct {
	Name string
	// Units is the number of calls, keys or rows that the step handles. It is 0 if the step only prepares later ones.
	Units int
	// Run returns the CPU time of the processes that it has started.
	Run func() (time.Duration, error)
}

// Cluster is a load.Cluster that can be surveyed.
type Cluster interface {
	// Survey returns the steps for an empty store, which they fill with that many keys. Each needs those before it.
	// program is the command's executable, which only the path Command uses.
	Survey(ctx context.Context, path Path, keys int, program string) ([]Step, error)
}
