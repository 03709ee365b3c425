package once

import (
	"context"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/outcome"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// maxTTL limits how long the lease of a crashed process remains.
	maxTTL = 128 * TTL
	// A forwarded write waits for its session to open only if it has more than openTime left. That takes one or
	// two commits, which a shorter deadline may not allow for.
	openTime = 10 * time.Second
)

// Set has the implicit sessions of an embedded store. Each holds a lease only while it is used.
type Set struct {
	// updates is not shared with forwarded writes. A commit takes its sequence before it waits for the store's
	// admission, so one that waits long would keep a shared session full.
	updates *Implicit
	// forwarded has a session for each TTL, from the shortest to the longest.
	forwarded []*Implicit
}

// NewSet returns the implicit sessions of a store. It does not call the store.
func NewSet(store Store) *Set {
	s := &Set{updates: NewImplicit(store)}
	for ttl := TTL; ttl <= maxTTL; ttl *= 2 {
		session := newImplicit(store, ttl)
		session.optional = true
		s.forwarded = append(s.forwarded, session)
	}
	return s
}

// Txn is Implicit.Txn.
func (s *Set) Txn(ctx context.Context, txn model.Txn) (model.TxnResult, error) {
	return s.updates.Txn(ctx, txn)
}

// Do executes a forwarded write exactly once; see Resolve. The session outlasts ctx's deadline even if it can't be
// renewed, so that a caller who is cut off meanwhile still learns the outcome. Do fails without an attempt if the
// session is full, or if the deadline is near and the session is not open.
func Do[T any](ctx context.Context, s *Set, attempt func(context.Context) (T, error)) (T, error) {
	deadline, _ := outcome.Deadline(ctx)
	left := time.Until(deadline)
	var session *Implicit
	for _, session = range s.forwarded {
		// A lease is renewed after a third of its TTL, so more than half of it is always left.
		if left <= session.ttl/2 {
			break
		}
	}
	if left <= openTime {
		return run(ctx, session, session.joinOrOpenLater, attempt)
	}
	return run(ctx, session, session.acquire, attempt)
}

// Reset is Implicit.Reset for all sessions.
func (s *Set) Reset() {
	s.updates.Reset()
	for _, session := range s.forwarded {
		session.Reset()
	}
}

// Close is Implicit.Close for all sessions. They close concurrently, so it takes no longer than CloseTimeout.
func (s *Set) Close(ctx context.Context) {
	var closing sync.WaitGroup
	for _, session := range s.forwarded {
		closing.Go(func() { session.Close(ctx) })
	}
	s.updates.Close(ctx)
	closing.Wait()
}
