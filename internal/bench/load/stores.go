package load

import "context"

// StoreUpdate is a transaction that reads and rewrites a row, in a store that a StoreCreator has created.
const StoreUpdate Kind = "store-update"

// StoreCreator is a Cluster that creates stores while it runs. It is safe for concurrent use.
type StoreCreator interface {
	// AwaitCatalog blocks until stores can be created.
	AwaitCatalog(ctx context.Context) error
	// CreateStore creates the store with a number, and blocks until it has committed a write.
	CreateStore(ctx context.Context, number int) error
	// UpdateStore performs a StoreUpdate.
	UpdateStore(ctx context.Context, number int) error
}
