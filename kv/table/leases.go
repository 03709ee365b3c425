package table

import (
	"errors"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/table/leasepool"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// leaseForTTL returns the lease for a row that is being put with a TTL, and releases its previous one.
// keys is the number of keys that the put attaches to the lease.
func (t *core) leaseForTTL(tx *txn.Tx, storeKey []byte, ttl time.Duration, keys int) (model.LeaseID, error) {
	old, _, err := inTx{tx}.get(storeKey)
	if err != nil {
		return 0, err
	}
	ctx, db := inTx{tx}.store()
	pool := &t.stores.of(db).leases
	lease := pool.Take(ctx, db, ttl, old.Lease, keys)
	if old.Lease != 0 && old.Lease != lease {
		if err := t.releaseLease(tx, t.rowKey(storeKey), lease); err != nil {
			return 0, err
		}
	}
	if lease != 0 {
		retryIfLost(tx, sharedLease{pool, lease})
		return lease, nil
	}
	lease, err = tx.Grant(ttl)
	tx.PutWith(join(t.ttls, t.rowKey(storeKey)), nil, model.PutOptions{Lease: lease})
	return lease, err
}

// releaseLease revokes a row's own lease after the commit, unless it is also the row's next lease. A
// marker key identifies such leases, because the others are shared or belong to the caller.
func (t *core) releaseLease(tx *txn.Tx, rowKey []byte, next model.LeaseID) error {
	key := join(t.ttls, rowKey)
	marker, found, err := inTx{tx}.get(key)
	if next != 0 && marker.Lease == next {
		return nil
	}
	if found {
		tx.Delete(key)
		tx.Delete(join(t.deadlines, rowKey))
	}
	if marker.Lease != 0 { // Keys from a backup may have lost their leases.
		tx.Revoke(marker.Lease)
	}
	return err
}

type sharedLease struct {
	pool *leasepool.Pool
	id   model.LeaseID
}

// retryIfLost repeats the transaction if a shared lease no longer exists, as after a restore.
func retryIfLost(tx *txn.Tx, lease sharedLease) {
	attempt, state := lockState(tx)
	defer attempt.Mu.Unlock()
	if slices.Contains(state.shared, lease) {
		return
	}
	state.shared = append(state.shared, lease)
	attempt.LeaseLost = func() bool {
		for _, lease := range state.shared {
			if errors.Is(attempt.DB.KeepAlive(attempt.Context, lease.id), model.ErrLeaseNotFound) {
				lease.pool.Clear()
				return true
			}
		}
		return false
	}
}
