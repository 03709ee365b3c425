package rows

import (
	"time"

	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// GrantLeases prepares the shared leases that puts of these rows will take, so that those need no grant each. It
// returns the number of rows that need a lease. earlier is the sum of those numbers for the load's previous batches.
func (t *Table) GrantLeases(tx *txn.Tx, rows []EncodedRow, earlier int) (int, error) {
	var ttls []time.Duration
	for _, row := range rows {
		if row.Options.expires() && !row.Options.hasExpired() {
			ttls = append(ttls, row.Options.leaseTTL())
		}
	}
	if len(ttls) == 0 {
		return 0, nil
	}
	ctx, db := source.In(tx).Store()
	return len(ttls), t.stores.Of(db).leases.Prepare(ctx, db, ttls, earlier)
}

// leaseFor returns the lease of a row that is being put, and releases its previous one.
func (t *Table) leaseFor(
	tx *txn.Tx, c tablecatalog.Catalog, storeKey []byte, opts PutOptions, changes []EntryChange,
) (model.LeaseID, error) {
	if opts.KeepTTL {
		if row, found, err := t.Get(source.In(tx), storeKey); found || err != nil {
			return row.Lease, err
		}
	}
	if !opts.expires() {
		if !c.TTL {
			return opts.Lease, nil
		}
		return opts.Lease, t.releaseLease(tx, t.schema.RowKey(storeKey), opts.Lease)
	}
	keys := 2 // the row and its deadline
	for _, change := range changes {
		keys += 1 + len(change.New)
	}
	lease, err := t.leaseForTTL(tx, storeKey, opts.leaseTTL(), keys)
	if err != nil {
		return 0, err
	}
	if !c.TTL {
		c = t.schema.LatestCatalog(tx, c)
		c.TTL = true
		t.schema.WriteCatalog(tx, c)
	}
	t.putDeadline(tx, t.schema.RowKey(storeKey), opts, lease)
	return lease, nil
}

// leaseForTTL returns the lease for a row that is being put with a TTL, and releases its previous one.
// keys is the number of keys that the put attaches to the lease.
func (t *Table) leaseForTTL(tx *txn.Tx, storeKey []byte, ttl time.Duration, keys int) (model.LeaseID, error) {
	old, _, err := source.In(tx).Get(storeKey)
	if err != nil {
		return 0, err
	}
	ctx, db := source.In(tx).Store()
	pool := &t.stores.Of(db).leases
	shared := pool.Take(ctx, db, ttl, old.Lease, keys)
	lease := shared.ID
	if old.Lease != 0 && old.Lease != lease {
		if err := t.releaseLease(tx, t.schema.RowKey(storeKey), lease); err != nil {
			return 0, err
		}
	}
	if lease != 0 {
		source.RetryIfLost(tx, pool, shared)
		return lease, nil
	}
	lease, err = tx.Grant(ttl)
	tx.PutWith(source.Join(t.schema.TTLs, t.schema.RowKey(storeKey)), nil, model.PutOptions{Lease: lease})
	return lease, err
}

// releaseLease revokes a row's own lease after the commit, unless it is also the row's next lease. A
// marker key identifies such leases, because the others are shared or belong to the caller.
func (t *Table) releaseLease(tx *txn.Tx, rowKey []byte, next model.LeaseID) error {
	key := source.Join(t.schema.TTLs, rowKey)
	marker, found, err := source.In(tx).Get(key)
	if next != 0 && marker.Lease == next {
		return nil
	}
	if found {
		tx.Delete(key)
		tx.Delete(source.Join(t.schema.Deadlines, rowKey))
	}
	if marker.Lease != 0 { // Keys from a backup may have lost their leases.
		tx.Revoke(marker.Lease)
	}
	return err
}
