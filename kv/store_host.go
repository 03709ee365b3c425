package kv

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/host/hosted"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/store/history"
)

// This file has what a Store and its host know of each other.

// storeHost is what a Store needs from its host, beside the parts that each call uses: Store.memory and Store.recorder.
type storeHost interface {
	runningNode() *instance.Node
	Log(name string) *Log
	Close() error
	whileOpen(ctx context.Context, do func(context.Context) error) error
	// changeMembers changes the members of all groups.
	changeMembers(ctx context.Context, changes []MemberChange, seen *EntryID) (ConfigurationEntry, error)
	// clientAddress returns the address of a node's client port, or "".
	clientAddress(id NodeID) string
	// checkProtectable fails if the client port would serve the named store to anyone, even if that had users.
	checkProtectable(store string) error
}

// Host returns the host that runs the store, or nil for a store from Attach.
func (s *Store) Host() *Host {
	h, _ := s.host.(*Host)
	return h
}

// WhileOpen runs the given function, do. The function's context is canceled when ctx is done or the
// store's host begins to close. Host.Close waits up to two seconds for the function to return. The
// store still works during that wait, so the function can release what it holds in the store, such
// as a lock.
//
// WhileOpen returns the function's error. If the host's shutdown cancels the function and the
// function then fails, WhileOpen returns ErrClosed instead. An ErrUncertain from the function is
// still reported as ErrUncertain. If the host is already closing, WhileOpen returns ErrClosed
// without calling the function. A store that [Attach] returned has no host, so its WhileOpen just
// calls do(ctx).
func (s *Store) WhileOpen(ctx context.Context, do func(context.Context) error) error {
	if s.host == nil {
		return do(ctx)
	}
	return s.host.whileOpen(ctx, do)
}

// hostedStore implements hosted.Store. It keeps those methods out of the API of Store.
type hostedStore struct{ *Store }

// Group implements hosted.Store.
func (s hostedStore) Group() *replica.Group { return s.group }

// Maintainer implements hosted.Store.
func (s hostedStore) Maintainer() *history.Maintainer { return s.maintainer.Load() }

// CloseSessions implements hosted.Store.
func (s hostedStore) CloseSessions(ctx context.Context) { s.implicit.Close(ctx) }

// ContinueAs implements hosted.Store.
func (s hostedStore) ContinueAs(next hosted.Store) {
	s.maintainer.Store(next.Maintainer())
	s.implicit.Reset() // The next cluster may not know the session.
}
