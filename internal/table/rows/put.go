package rows

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/table/owed"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// PutOptions are table.PutOptions, which documents them.
type PutOptions struct {
	TTL       time.Duration
	Deadline  time.Time
	Lease     model.LeaseID
	KeepTTL   bool
	RemoveTTL bool
}

// choices returns the number of options that are set.
func (o PutOptions) choices() (n int) {
	for _, set := range [...]bool{o.TTL != 0, !o.Deadline.IsZero(), o.Lease != 0, o.KeepTTL, o.RemoveTTL} {
		if set {
			n++
		}
	}
	return n
}

// Or returns o, or other if o sets nothing.
func (o PutOptions) Or(other PutOptions) PutOptions {
	if o.choices() == 0 {
		return other
	}
	return o
}

func (o PutOptions) validate(t *schema.Table) error {
	if o.choices() > 1 {
		return t.Invalid("options", errors.New("expected at most one of TTL, Deadline, Lease, KeepTTL and RemoveTTL"))
	}
	if o.TTL != 0 {
		return session.ValidateTTL(o.TTL)
	}
	// A stored 0 or -1 often means "never". As a deadline, it would delete the row.
	if !o.Deadline.IsZero() && (o.Deadline.Unix() <= 0 || time.Until(o.Deadline) > model.MaxLeaseTTL) {
		return t.Invalid("deadline", fmt.Errorf("expected a time after the Unix epoch and at most 285 years ahead, "+
			"found %v; use the zero time.Time for no deadline", o.Deadline))
	}
	return nil
}

type putRequest struct {
	PutOptions
	create bool
}

// Put writes a row. It makes all checks first, so that an error leaves the row and its entries as
// they were. Its steps are:
//
//  1. EncodePut validates the key and the options, and encodes the value. The put then waits until no other
//     goroutine of the transaction writes the table.
//  2. putEncoded registers the program's encoding in the table's catalog, or finds that it may not write the table.
//     It then adds the stored fields that this program lacks. Bulk writes begin here.
//  3. putAdmitted computes the changes of the index entries, checks the unique ones, and chooses the row's lease.
//  4. writeRow adds the row and its entries to the transaction.
func (t *Table) Put(tx *txn.Tx, storeKey []byte, value any, opts PutOptions) error {
	data, err := t.EncodePut(storeKey, value, opts)
	if err != nil {
		return err
	}
	options := putRequest{PutOptions: opts}
	return tx.Internal().Write(t.schema.Name, func() error {
		return t.putEncoded(tx, storeKey, data, options)
	})
}

// EncodePut validates a put and returns the bytes of its row. It comes before the wait for the table, so that
// goroutines encode in parallel.
func (t *Table) EncodePut(storeKey []byte, value any, opts PutOptions) ([]byte, error) {
	if err := errors.Join(model.ValidateKey(storeKey), opts.validate(t.schema)); err != nil {
		return nil, t.schema.ErrorOfRow(storeKey, err)
	}
	return t.schema.Encode(storeKey, value)
}

// putEncoded is Put for a row whose key and options are valid.
func (t *Table) putEncoded(tx *txn.Tx, storeKey, data []byte, opts putRequest) error {
	if tx.Internal().ReadOnly {
		return source.In(tx).Fail(txn.ErrReadOnly)
	}
	c, err := t.registerPut(tx)
	if errors.Is(err, owed.ErrUnconverted) {
		return t.replaceUnconvertible(tx, c, EncodedRow{StoreKey: storeKey, Data: data}, opts, err)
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
func (t *Table) putAdmitted(tx *txn.Tx, c tablecatalog.Catalog, storeKey, data []byte, opts putRequest) error {
	if opts.hasExpired() { // Nobody could read the row, so it needs no lease, and its unique values may be taken.
		return t.deleteRow(tx, c, storeKey)
	}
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
	mark, unfinished, err := t.owed.PlanMark(tx, t.schema.LatestCatalog(tx, c), storeKey, t)
	if unfinished {
		ctx, db := source.In(tx).Store()
		tx.OnCommit(func(model.Revision) { t.preparer.MigrateSoon(ctx, db) })
	}
	if err != nil {
		return err
	}
	lease, err := t.leaseFor(tx, t.schema.LatestCatalog(tx, c), storeKey, opts.PutOptions, changes)
	if err == nil {
		// A grant passes through wrappers too. The old lease is released by now, so a refusal fails the transaction.
		err = source.In(tx).Fail(t.replan(tx, c, storeKey, changes, opts.create))
	}
	if err != nil {
		return err
	}
	if err := t.writeRow(tx, c, storeKey, data, lease, changes); err != nil {
		return err
	}
	return t.owed.WriteMark(tx, model.Item{Key: storeKey, Value: data, Lease: lease}, mark)
}

// replan repeats the checks of a write if its callbacks may have written the row or taken a unique value.
// It keeps the index values, since computing them would make the callbacks write again.
func (t *Table) replan(
	tx *txn.Tx, c tablecatalog.Catalog, storeKey []byte, changes []EntryChange, create bool,
) (err error) {
	if !tx.Internal().Reentered.Load() {
		return nil
	}
	if create && tx.Internal().Buffer.Wrote(storeKey) { // An expired row may have lost its deadline to this put.
		err = t.checkAbsent(tx, storeKey)
	}
	c = t.schema.LatestCatalog(tx, c) // A callback may have set Shared. The old record would hide its second entry.
	for i := 0; i < len(changes) && err == nil; i++ {
		old := changes[i]
		changes[i], err = t.PlanEntries(tx, old.index, c.Indexes[old.index], old.RowKey, old.New)
		changes[i].unindexed = old.unindexed
		x := schema.FindIndex(t.schema.Indexes(), old.index)
		if err == nil && x != nil && x.Unique && len(old.New) > 0 {
			_, err = t.checkEntries(tx, x, &changes[i])
		}
	}
	return err
}

// planIndexes returns what writing a row changes in each maintained index. It calls enforce for each
// declared unique index, maintained or not.
func (t *Table) planIndexes(
	tx *txn.Tx, c tablecatalog.Catalog, storeKey, data []byte, enforce uniqueCheck,
) (changes []EntryChange, err error) {
	t.prefetchWrite(tx, c, storeKey, data)
	declared := t.schema.Indexes()
	changes = make([]EntryChange, 0, max(len(declared), len(c.Indexes)))
	for name, r := range c.Indexes {
		if !r.Maintained() || schema.FindIndex(declared, name) != nil {
			continue
		}
		change, err := t.PlanEntries(tx, name, r, t.schema.RowKey(storeKey), nil)
		if err != nil {
			return nil, err
		}
		change.unindexed = true
		changes = append(changes, change)
	}
	var value any
	for _, x := range declared {
		r := c.Indexes[x.Name]
		if !r.Maintained() && !x.Unique {
			continue
		}
		if err := t.schema.CheckDefinition(x, r); err != nil {
			return nil, err
		}
		// Index the row as readers and builds will see it: a codec may drop or round fields.
		if value == nil {
			if value, _, err = t.schema.DecodeValue(storeKey, data); err != nil {
				problem := fmt.Errorf("it cannot be read back: %w", err)
				return nil, t.schema.ErrorOfRow(storeKey, t.schema.Invalid("value", problem))
			}
			value = t.schema.Codec.ForIndexes(data, value)
		}
		values, err := x.Values(value)
		if err != nil {
			return nil, t.schema.ErrorOfRow(storeKey, err)
		}
		marks, err := t.mustMark(tx, x, r)
		if err != nil {
			return nil, err
		}
		change, err := t.PlanEntries(tx, x.Name, r, t.schema.RowKey(storeKey), values)
		change.unindexed = marks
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

// touchInvalid tells a restore or an undo that is checking the table that its indexes have missed a write.
func (t *Table) touchInvalid(tx *txn.Tx, c tablecatalog.Catalog) {
	for name, r := range c.Indexes {
		if r.Invalid {
			source.PutMetadata(tx, t.schema.Layout(name, r).Guard(), nil)
		}
	}
}

func (t *Table) writeRow(
	tx *txn.Tx, c tablecatalog.Catalog, storeKey, data []byte, lease model.LeaseID, changes []EntryChange,
) error {
	t.touchInvalid(tx, c)
	tx.PutWith(storeKey, data, model.PutOptions{Lease: lease})
	for _, change := range changes {
		write := t.Apply
		if change.unindexed {
			write = t.MarkUnindexed
		}
		if err := write(tx, change, lease); err != nil {
			return err
		}
	}
	return nil
}

// Create is Put, but fails with schema.ErrExists if the row exists. It replaces a row that has expired, so that it
// agrees with Get. The store may never delete such a row if the program runs only briefly.
func (t *Table) Create(tx *txn.Tx, storeKey []byte, value any, opts PutOptions) error {
	data, invalid := t.EncodePut(storeKey, value, opts)
	options := putRequest{PutOptions: opts, create: true}
	return tx.Internal().Write(t.schema.Name, func() error {
		if err := cmp.Or(t.checkAbsent(tx, storeKey), invalid); err != nil {
			return err
		}
		return t.putEncoded(tx, storeKey, data, options)
	})
}

func (t *Table) checkAbsent(tx *txn.Tx, storeKey []byte) error {
	row, exists, err := t.Get(source.In(tx), storeKey)
	if err == nil && exists {
		exists, err = t.owed.Survives(tx, row)
	}
	if err == nil && exists {
		return t.schema.ErrorOfRow(storeKey, schema.ErrExists)
	}
	return err
}

// withStoredFields returns the bytes that a put stores: data, and the fields of the live row that V lacks.
func (t *Table) withStoredFields(tx *txn.Tx, c tablecatalog.Catalog, storeKey, data []byte) ([]byte, error) {
	if !t.schema.LacksFields(c) && !source.HasUnknown(tx, storeKey) {
		return data, nil
	}
	// An expired row is absent, so its successor inherits nothing.
	stored, _, err := t.Get(source.In(tx), storeKey)
	if err != nil {
		return nil, err
	}
	return t.schema.KeepUnknown(c, stored, data)
}
