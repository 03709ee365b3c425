package hosted

import (
	"context"
	"errors"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/store/history"
	"github.com/ledgerkv/ledgerkv/node"
)

// Settings are the fields of kv.GroupOptions.
type Settings struct {
	node.GroupOptions
	Store, Required bool
	KeepHistory     time.Duration
	HistoryBytes    uint64
	LeaderOnly      bool
}

// Group is the state of one of a host's groups. Replica and Err are both nil until the host has tried to open it.
type Group struct {
	ID   node.GroupID
	Name string
	// IsStore is set for a key-value store, open or not.
	IsStore bool
	Replica *replica.Group
	// Store is nil unless the group is an open store.
	Store Store
	Err   error
}

// Store is what the host needs of a kv.Store. The values for one kv.Store are equal.
type Store interface {
	// Group returns the store's group. If the host starts over, it leads to the new replica.
	Group() *replica.Group
	// Maintainer returns what compacts the store's history.
	Maintainer() *history.Maintainer
	// CloseSessions ends the sessions in which the store commits and forwards writes.
	CloseSessions(ctx context.Context)
	// ContinueAs takes the place of next, which is the same store on the node that the host has started over with.
	ContinueAs(next Store)
}

// IsDropped reports whether a replica's group was dropped, or has moved to other nodes.
func IsDropped(g *replica.Group) bool { return errors.Is(g.Serving(), node.ErrGroupDropped) }

// IsMember reports whether a replica is one of its group's members.
func IsMember(g *replica.Group) bool {
	_, member := g.Self()
	return member
}
