package txn

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/base/outcome"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// revokeTimeout limits each revocation at the end of a transaction.
const revokeTimeout = time.Second

// grant is a lease that is revoked at the end of the transaction, unless the commit may use it.
type grant struct {
	id  model.LeaseID
	ttl time.Duration
	// taken is set once Grant has returned the lease in this attempt.
	taken bool
}

// Grant returns the ID of a new lease, to use with [Tx.PutWith]. Unless it is renewed, the lease
// expires after ttl. If the transaction is known not to have committed, Update tries to revoke the
// lease. If the commit fails because the lease has expired, the transaction is retried.
func (tx *Tx) Grant(ttl time.Duration) (model.LeaseID, error) {
	tx, guard := tx.lock()
	defer guard.Unlock()
	if tx.Err() != nil || !tx.writable(session.ValidateTTL(ttl)) {
		return 0, tx.Err()
	}
	id, err := tx.grant(ttl)
	if err != nil {
		tx.Fail(once.GrantFailed("a lease", err))
		return 0, tx.err
	}
	tx.grants = append(tx.grants, grant{id: id, ttl: ttl, taken: true})
	if tx.steps != nil {
		tx.steps.granted++
	}
	return id, nil
}

// grant renews a lease that an earlier attempt has left, or else creates one.
func (tx *Tx) grant(ttl time.Duration) (id model.LeaseID, err error) {
	if i := slices.IndexFunc(tx.grants, func(g grant) bool { return !g.taken && g.ttl == ttl }); i >= 0 {
		id = tx.grants[i].id
		tx.grants[i].ttl = 0 // It is not tried again, by this call or another.
		tx.unlocked(func() { err = tx.db.KeepAlive(tx.ctx, id) })
		if err == nil {
			tx.grants = slices.DeleteFunc(tx.grants, func(g grant) bool { return g.id == id })
			return id, nil
		}
	}
	tx.unlocked(func() { id, err = tx.db.Grant(tx.ctx, ttl) })
	return id, err
}

// Revoke arranges for a lease to be revoked after the transaction has committed. For example, use
// Revoke for a key's old lease when you attach the key to a new one. The revocation is not part of
// the commit: if the revocation fails, the lease is left to expire.
func (tx *Tx) Revoke(id model.LeaseID) {
	tx, guard := tx.lock()
	defer guard.Unlock()
	if tx.writable(session.ValidateLease(id)) {
		tx.revokes = append(tx.revokes, id)
	}
}

// lostLease reports whether another attempt can replace the lease that the commit did not find.
func (tx *Tx) lostLease() bool {
	lost := tx.scope.LeaseLost
	return (lost != nil && lost()) || tx.lostGrant()
}

// lostGrant reports whether a lease that Grant returned in this attempt has expired.
func (tx *Tx) lostGrant() bool {
	return slices.ContainsFunc(tx.grants, func(g grant) bool {
		return g.taken && errors.Is(tx.db.KeepAlive(tx.ctx, g.id), model.ErrLeaseNotFound)
	})
}

// spareGrants returns the leases for the next attempt.
func (tx *Tx) spareGrants() []grant {
	for i := range tx.grants {
		tx.grants[i].taken = false
	}
	return tx.grants
}

// keepTakenGrants protects the leases of this attempt from revokeLeases.
func (tx *Tx) keepTakenGrants() {
	tx.grants = slices.DeleteFunc(tx.grants, func(g grant) bool { return g.taken })
}

// revokeLeases revokes the leases in grants. It gives up at the first failure, or revokeTimeout after
// the context has ended, and leaves the rest to expire.
func (tx *Tx) revokeLeases() {
	var deadline time.Time
	for _, g := range tx.grants {
		if now := time.Now(); deadline.IsZero() && tx.ctx.Err() != nil {
			deadline = now.Add(revokeTimeout)
		} else if !deadline.IsZero() && now.After(deadline) {
			return
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(tx.ctx), revokeTimeout)
		err := tx.db.Revoke(outcome.Resending(ctx), g.id) // This is not worth the lease of a session.
		cancel()
		if err != nil && !errors.Is(err, model.ErrLeaseNotFound) {
			return
		}
	}
}
