package openbatch

import (
	"context"
	"slices"
	"sync/atomic"
)

// Cluster is a node or a client.
type Cluster interface {
	// Lineage returns the cluster's ID and those of its ancestors, or nil while they are unknown.
	Lineage() []string
}

// Store identifies the store behind a handle. A field that is unknown is zero.
type Store struct {
	Group   string
	Cluster Cluster
}

// mayBe reports whether s and other are not known to be different stores. Taking two stores for one only shortens a
// batch, whereas the opposite mistake lets a handler miss an append.
func (s Store) mayBe(other Store) bool {
	if s.Group != "" && other.Group != "" && s.Group != other.Group {
		return false
	}
	if s.Cluster == nil || other.Cluster == nil {
		return true
	}
	mine, theirs := s.Cluster.Lineage(), other.Cluster.Lineage()
	if len(mine) == 0 || len(theirs) == 0 {
		return true
	}
	// Ancestors count, because a client moves to a restored cluster, and may commit its open batch there.
	return slices.ContainsFunc(mine, func(id string) bool { return slices.Contains(theirs, id) })
}

// Origin learns which store a consumer uses. The consumer's DB may be a user's wrapper, so only a read that
// reaches the store can tell. An Origin is safe for concurrent use.
type Origin struct{ store atomic.Pointer[Store] }

type originKey struct{}

// Trace returns a context whose stream reads record their store in o.
func (o *Origin) Trace(ctx context.Context) context.Context {
	return context.WithValue(ctx, originKey{}, o)
}

// Store returns the store of the latest traced read, or the zero Store.
func (o *Origin) Store() Store {
	if s := o.store.Load(); s != nil {
		return *s
	}
	return Store{}
}
