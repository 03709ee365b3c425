package placed

import (
	"context"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

// Shape is load.ThreeNodes with spares, automatic membership and an archive. Only these workloads use it, so reports
// list them under load.ThreeNodes.
const Shape load.Shape = "placed"

// A cluster has Nodes nodes, and each store is on Replicas of them.
const (
	Nodes    = 6
	Replicas = 3
)

// Route is a way to reach a store.
type Route string

// The routes.
const (
	Store    Route = "store"     // Host.Store, on the store's leader
	LocalDB  Route = "db-local"  // Host.DB, on the same node
	Client   Route = "client"    // a client with Options.Group
	RemoteDB Route = "db-remote" // Host.DB, on a node without a replica
)

// Calls are the operations on a store by one route. They are safe for concurrent use.
type Calls struct {
	// Get reads a key linearizably. Update reads and writes a row that no concurrent call uses.
	Get, Update func(context.Context) error
}

// Cluster is a load.Cluster that was started with Shape.
type Cluster interface {
	load.StoreCreator
	// Reach returns the calls of store 0.
	Reach(ctx context.Context, by Route) (Calls, error)
	// ReadEverywhere reads a store through each node.
	ReadEverywhere(ctx context.Context, number int) error
	// StartWorkers starts a worker on each replica of each created store, and blocks until a job has run in each of
	// so many stores. The workers run until the cluster is closed.
	StartWorkers(ctx context.Context, stores int, workers Workers) error
	// RunJob appends a job to a store that has workers, and blocks until its handler begins.
	RunJob(ctx context.Context, number int) error
}

// Workers has the fields of stream.WorkOptions that affect an idle worker.
type Workers struct {
	TTL, SleepAfter time.Duration
}
