package handle

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Store is one path to a store: a replica or a client.
type Store interface {
	model.DB
	// GrantID creates a lease. It does not repeat an attempt whose outcome is unknown.
	GrantID(ctx context.Context, id model.LeaseID, ttl time.Duration) error
	// WaitStreams blocks until a cursor has something to read.
	WaitStreams(ctx context.Context, opts model.StreamWaitOptions) (model.StreamWaitResult, error)
}

// LocalStore is a kv.Store.
type LocalStore interface {
	Store
	// GetInto is GetWith with a buffer, which may be nil.
	GetInto(ctx context.Context, buf, key []byte, opts model.GetOptions) (model.GetResult, error)
}

// Replica is a store's replica in this process.
type Replica struct {
	Store LocalStore
	// ID is that of the group.
	ID uint64
	// Unable reports whether an error of Store is about this replica, so that another one may serve the call.
	Unable func(error) bool
	// Guard runs a long wait, and ends it with such an error if the replica is no longer up to date.
	Guard func(ctx context.Context, wait func(context.Context) error) error
}

// Remotes are the stores behind a client's connections.
type Remotes interface {
	// Open returns a path to a store, without blocking. id is as rpc.Target.ID.
	Open(name string, id *atomic.Uint64) Store
	// Forget frees what the client has learned about a store that is gone. id is 0 if it was never reached.
	Forget(name string, id uint64)
	// KnownID returns the ID of the latest store that was created with a name, as far as is known without asking, or 0.
	KnownID(name string) uint64
}

// Host is a kv.Host, as its handles use it.
type Host interface {
	// Replica returns the replica that calls should try first, or nil. It does not block.
	Replica(name string) *Replica
	// Reach returns nil if the Remotes can be asked for a store, whose id may be 0. It can fail with ErrOpening.
	Reach(ctx context.Context, name string, id uint64) error
	// NoteFailure adds what a host's caller needs to know to an error of the Remotes. If the error says that the group
	// with the id is gone, Replica no longer returns that group. The result can be ErrOpening.
	NoteFailure(err error, name string, id uint64) error
	// WhileOpen is kv.Store.WhileOpen.
	WhileOpen(ctx context.Context, do func(context.Context) error) error
}

// ErrOpening means that only this node's replica can serve a call, and that it is not open yet.
var ErrOpening = errors.New("this node has not opened its replica yet")

// Node is the node for which a client works. Its methods do not block.
type Node interface {
	// Name returns the name that the node's certificate proves.
	Name() string
	// Lineage returns the ID of the node's cluster and those of its ancestors, or nil.
	Lineage() []string
	// Endpoints returns the client ports of the other members.
	Endpoints() []string
}
