package load

import "context"

// Mirror is a capability, not an operation. If a system lists it, its clusters are Mirrorers.
const Mirror Kind = "mirror"

// Mirrorer is a Cluster whose keys can be cached in the caller's process.
type Mirrorer interface {
	// Mirror loads all keys into a cache that follows the store, and returns their number. The cache
	// lives until release is called.
	Mirror(ctx context.Context) (keys int, release func(), err error)
}
