package table

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

func (o PutOptions) validate(t *core) error {
	if o.choices() > 1 {
		return t.invalid("options", errors.New("expected at most one of TTL, Lease, KeepTTL and RemoveTTL"))
	}
	if o.TTL != 0 {
		return session.ValidateTTL(o.TTL)
	}
	return nil
}

type putOptions struct {
	PutOptions
	create bool
}

// put writes a row. It makes all checks first, so that an error leaves the row and its entries as
// they were. Its steps are:
//
//  1. encodePut validates the key and the options, and encodes the value. The put then waits until no other
//     goroutine of the transaction writes the table.
//  2. putEncoded registers the program's encoding in the table's catalog, or finds that it may not write the table.
//     It then adds the stored fields that this program lacks. Bulk writes begin here.
//  3. putAdmitted computes the changes of the index entries, checks the unique ones, and chooses the row's lease.
//  4. writeRow adds the row and its entries to the transaction.
func (t *core) put(tx *txn.Tx, storeKey []byte, value any, opts PutOptions) error {
	data, err := t.encodePut(storeKey, value, opts)
	if err != nil {
		return err
	}
	options := putOptions{PutOptions: opts}
	return tx.Internal().Write(t.name, func() error {
		return t.putEncoded(tx, storeKey, data, options)
	})
}

// encodePut validates a put and returns the bytes of its row. It comes before the wait for the table, so that
// goroutines encode in parallel.
func (t *core) encodePut(storeKey []byte, value any, opts PutOptions) ([]byte, error) {
	if err := errors.Join(model.ValidateKey(storeKey), opts.validate(t)); err != nil {
		return nil, t.errorOfRow(storeKey, err)
	}
	return t.encode(storeKey, value)
}

// putEncoded is put for a row whose key and options are valid.
func (t *core) putEncoded(tx *txn.Tx, storeKey, data []byte, opts putOptions) error {
	if tx.Internal().ReadOnly {
		return inTx{tx}.fail(txn.ErrReadOnly)
	}
	c, err := t.registerPut(tx)
	if errors.Is(err, errUnconverted) {
		return t.replaceUnconvertible(tx, c, encodedRow{storeKey: storeKey, data: data}, opts, err)
	}
	if err != nil {
		return err
	}
	data, err = t.withStoredFields(tx, c, storeKey, data)
	if err != nil {
		return err
	}
	return t.putAdmitted(tx, c, storeKey, data, opts)
}

// putAdmitted is putEncoded for a program that may write the row.
func (t *core) putAdmitted(tx *txn.Tx, c catalog, storeKey, data []byte, opts putOptions) error {
	changes, err := t.planIndexes(tx, c, storeKey, data, t.enforceUnique)
	if err == nil {
		err = t.replan(tx, c, storeKey, changes, opts.create)
	}
	if err != nil {
		return err
	}
	if err := t.checkTTLChosen(tx, storeKey, opts); err != nil {
		return err
	}
	mark, err := t.planMark(tx, t.latestCatalog(tx, c), storeKey)
	if err != nil {
		return err
	}
	lease, err := t.leaseFor(tx, t.latestCatalog(tx, c), storeKey, opts.PutOptions, changes)
	if err == nil {
		// A grant passes through wrappers too. The old lease is released by now, so a refusal fails the transaction.
		err = inTx{tx}.fail(t.replan(tx, c, storeKey, changes, opts.create))
	}
	if err != nil {
		return err
	}
	if err := t.writeRow(tx, c, storeKey, data, lease, changes); err != nil {
		return err
	}
	return t.writeMark(tx, model.Item{Key: storeKey, Value: data, Lease: lease}, mark)
}

// replan repeats the checks of a write if its callbacks may have written the row or taken a unique value.
// It keeps the index values, since computing them would make the callbacks write again.
func (t *core) replan(tx *txn.Tx, c catalog, storeKey []byte, changes []entryChange, create bool) (err error) {
	if !tx.Internal().Reentered.Load() {
		return nil
	}
	if create && tx.Internal().Buffer.Wrote(storeKey) { // An expired row may have lost its deadline to this put.
		err = t.checkAbsent(tx, storeKey)
	}
	c = t.latestCatalog(tx, c) // A callback may have set Shared. The old record would hide its second entry.
	for i := 0; i < len(changes) && err == nil; i++ {
		old := changes[i]
		changes[i], err = t.planEntries(tx, old.index, c.Indexes[old.index], old.rowKey, old.new)
		changes[i].pending = old.pending
		if x := findIndex(t.declaredIndexes(), old.index); err == nil && x != nil && x.Unique && len(old.new) > 0 {
			_, err = t.checkEntries(tx, x, &changes[i])
		}
	}
	return err
}

// putRows puts rows up to the first that is refused, and returns their number.
func (t *core) putRows(tx *txn.Tx, rows []encodedRow, opts PutOptions) (int, error) {
	if err := t.prefetchPuts(tx, rows, opts); err != nil {
		return 0, err
	}
	for i, row := range rows {
		put := func() error { return t.putEncoded(tx, row.storeKey, row.data, putOptions{PutOptions: opts}) }
		if err := tx.Internal().Write(t.name, put); err != nil {
			return i, err
		}
	}
	return len(rows), tx.Err()
}

// encode returns the bytes of a row.
func (t *core) encode(storeKey []byte, value any) ([]byte, error) {
	data, err := t.codec.Marshal(value)
	if err != nil {
		return nil, t.errorOfRow(storeKey, t.invalid("value", err))
	}
	return data, nil
}

// planIndexes returns what writing a row changes in each maintained index. It calls enforce for each
// declared unique index, maintained or not.
func (t *core) planIndexes(
	tx *txn.Tx, c catalog, storeKey, data []byte, enforce uniqueCheck,
) (changes []entryChange, err error) {
	t.prefetchWrite(tx, c, storeKey, data)
	declared := t.declaredIndexes()
	changes = make([]entryChange, 0, max(len(declared), len(c.Indexes)))
	for name, r := range c.Indexes {
		if !r.Maintained() || findIndex(declared, name) != nil {
			continue
		}
		if !r.Marks {
			return nil, t.indexError(name, ErrIndexMismatch,
				"the store has it, but this program does not declare it; call Prepare, declare it, or call DropIndex")
		}
		change, err := t.planEntries(tx, name, r, t.rowKey(storeKey), nil)
		if err != nil {
			return nil, err
		}
		change.pending = true
		changes = append(changes, change)
	}
	var value any
	for _, x := range declared {
		r := c.Indexes[x.name]
		if !r.Maintained() && !x.Unique {
			continue
		}
		if err := t.checkDefinition(x, r); err != nil {
			return nil, err
		}
		// Index the row as readers and builds will see it: a codec may drop or round fields.
		if value == nil {
			if value, _, err = t.decodeValue(storeKey, data); err != nil {
				return nil, t.errorOfRow(storeKey, t.invalid("value", fmt.Errorf("it cannot be read back: %w", err)))
			}
			value = t.codec.ForIndexes(data, value)
		}
		values, err := x.values(value)
		if err != nil {
			return nil, t.errorOfRow(storeKey, err)
		}
		marks, err := t.mustMark(tx, x, r)
		if err != nil {
			return nil, err
		}
		change, err := t.planEntries(tx, x.name, r, t.rowKey(storeKey), values)
		change.pending = marks
		changes = append(changes, change)
		if err == nil && x.Unique {
			err = enforce(tx, x, &changes[len(changes)-1])
		}
		if err != nil {
			return nil, err
		}
		if !r.Maintained() {
			changes = changes[:len(changes)-1]
		}
	}
	return changes, t.checkDeletable(storeKey, changes)
}

// leaseFor returns the lease of a row that is being put, and releases its previous one.
func (t *core) leaseFor(
	tx *txn.Tx, c catalog, storeKey []byte, opts PutOptions, changes []entryChange,
) (model.LeaseID, error) {
	if opts.KeepTTL {
		if row, found, err := t.getRow(inTx{tx}, storeKey); found || err != nil {
			return row.Lease, err
		}
	}
	if opts.TTL == 0 {
		if !c.TTL {
			return opts.Lease, nil
		}
		return opts.Lease, t.releaseLease(tx, t.rowKey(storeKey), opts.Lease)
	}
	keys := 2 // the row and its deadline
	for _, change := range changes {
		keys += 1 + len(change.new)
	}
	lease, err := t.leaseForTTL(tx, storeKey, opts.TTL, keys)
	if err != nil {
		return 0, err
	}
	if !c.TTL {
		c = t.latestCatalog(tx, c)
		c.TTL = true
		t.writeCatalog(tx, c)
	}
	t.putDeadline(tx, t.rowKey(storeKey), opts.TTL, lease)
	return lease, nil
}

// touchInvalid tells a restore or an undo that is checking the table that its indexes have missed a write.
func (t *core) touchInvalid(tx *txn.Tx, c catalog) {
	for name, r := range c.Indexes {
		if r.Invalid {
			putMetadata(tx, t.indexKeys(name, r).Guard(), nil)
		}
	}
}

func (t *core) writeRow(
	tx *txn.Tx, c catalog, storeKey, data []byte, lease model.LeaseID, changes []entryChange,
) error {
	t.touchInvalid(tx, c)
	tx.PutWith(storeKey, data, model.PutOptions{Lease: lease})
	for _, change := range changes {
		write := t.apply
		if change.pending {
			write = t.markPending
		}
		if err := write(tx, change, lease); err != nil {
			return err
		}
	}
	return nil
}

// create replaces a row that has expired, so that it agrees with get. The store may never delete such a row if
// the program runs only briefly.
func (t *core) create(tx *txn.Tx, storeKey []byte, value any, opts PutOptions) error {
	data, invalid := t.encodePut(storeKey, value, opts)
	options := putOptions{PutOptions: opts, create: true}
	return tx.Internal().Write(t.name, func() error {
		if err := cmp.Or(t.checkAbsent(tx, storeKey), invalid); err != nil {
			return err
		}
		return t.putEncoded(tx, storeKey, data, options)
	})
}

func (t *core) checkAbsent(tx *txn.Tx, storeKey []byte) error {
	row, exists, err := t.getRow(inTx{tx}, storeKey)
	if err == nil && exists {
		exists, err = t.survives(tx, row)
	}
	if err == nil && exists {
		return t.errorOfRow(storeKey, ErrExists)
	}
	return err
}

// delete removes a row. It works from the catalog alone, so it needs no declared index.
func (t *core) delete(tx *txn.Tx, storeKey []byte) error {
	return tx.Internal().Write(t.name, func() error {
		c, err := t.readCatalog(inTx{tx})
		if err != nil {
			return err
		}
		return t.deleteRow(tx, c, storeKey)
	})
}

func (t *core) deleteRow(tx *txn.Tx, c catalog, storeKey []byte) error {
	t.prefetchWrite(tx, c, storeKey, nil)
	c = t.latestCatalog(tx, c)
	rowKey := t.rowKey(storeKey)
	var changes []entryChange
	for name, r := range c.Indexes {
		if !t.mayList(name, r, rowKey) { // Deleting a row that is too long to be indexed lets the build continue.
			continue
		}
		change, err := t.planEntries(tx, name, r, rowKey, nil)
		if err != nil {
			return err
		}
		changes = append(changes, change)
	}
	if err := t.replan(tx, c, storeKey, changes, false); err != nil {
		return err
	}
	for _, change := range changes { // They may share a reference, so all are planned first.
		change.deleteEntries(tx)
		tx.Delete(change.keys.ReferenceKey(rowKey))
		if change.record.State == tablecatalog.Building {
			tx.Delete(change.markKey())
		}
	}
	if c.Format == tablecatalog.CompactFormat && len(c.Indexes) > 0 && len(changes) == 0 {
		// An unfinished purge may have left the row's values there.
		if key := t.indexKeys("", indexRecord{Compact: true}).ReferenceKey(rowKey); len(key) <= kvlimit.MaxKeyBytes {
			tx.Delete(key)
		}
	}
	t.touchInvalid(tx, c)
	tx.Delete(storeKey)
	t.deleteMark(tx, c, storeKey)
	if !c.TTL {
		return nil
	}
	return t.releaseLease(tx, rowKey, 0)
}
