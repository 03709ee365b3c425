package once

import (
	"context"
	"sync"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// maxTTL limits how long the lease of a crashed process remains.
const maxTTL = 128 * TTL

// Set has the implicit sessions of an embedded store or of its handles. Each holds a lease only while it is used.
type Set struct {
	// updates is not shared with plain writes. A commit takes its sequence before it waits for the store's
	// admission, so one that waits long would keep a shared session full.
	updates *Implicit
	// optional has the sessions of plain writes, from the shortest TTL to the longest.
	optional []*Implicit
}

// NewSet returns the implicit sessions of a kv.Store. It does not call the store.
//
// Only a follower's writes use a session, and they should be no slower than the leader's. So they never wait for one
// that is full, or for one to open if their deadline is near.
func NewSet(store Store) *Set {
	s := &Set{updates: NewImplicit(store)}
	for ttl := TTL; ttl <= maxTTL; ttl *= 2 {
		session := newImplicit(store, ttl)
		session.optional = true
		session.impatient = true
		s.optional = append(s.optional, session)
	}
	return s
}

// NewHandleSet is NewSet for the handles of a store. Their writes wait for the session, since a move must fail none of
// them. They share one, since each lease counts towards a user's quota.
func NewHandleSet(store Store) *Set {
	session := NewImplicit(store)
	session.optional = true
	return &Set{updates: NewImplicit(store), optional: []*Implicit{session}}
}

// Txn is Implicit.Txn.
func (s *Set) Txn(ctx context.Context, txn model.Txn) (model.TxnResult, error) {
	return s.updates.Txn(ctx, txn)
}

// Reset is Implicit.Reset for all sessions.
func (s *Set) Reset() {
	s.updates.Reset()
	for _, session := range s.optional {
		session.Reset()
	}
}

// Close is Implicit.Close for all sessions. They close concurrently, so it takes no longer than CloseTimeout.
func (s *Set) Close(ctx context.Context) {
	var closing sync.WaitGroup
	for _, session := range s.optional {
		closing.Go(func() { session.Close(ctx) })
	}
	s.updates.Close(ctx)
	closing.Wait()
}
