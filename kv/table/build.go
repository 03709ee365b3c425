package table

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

const (
	defaultBatchRows = 256
	maxBatchRows     = 4096
	// purgeKeys is how many keys of a dropped index are deleted at a time.
	purgeKeys = 4096
)

// BuildOptions configure the build of an index.
type BuildOptions struct {
	// BatchRows is the maximum number of rows that the build indexes in one transaction. The default
	// is 256, and it can be set to at most 4,096. A batch that exceeds the store's limits is split.
	BatchRows int
	// Progress, if set, is called after each batch with the number of rows scanned so far. The number
	// includes the rows scanned by concurrent and earlier calls of Build.
	Progress func(rows int)
}

// Build adds the table's existing rows to the index. The table accepts writes during the build.
// Build returns when the index is ready for queries. If the index has already been built, Build
// returns at once. The progress is kept in the store, so a later call resumes an interrupted build.
// All instances of your program may call Build at the same time.
//
// From the start of the build, programs that don't declare the index get ErrIndexMismatch when they
// put a row. In a rolling deployment, update all writers before you call Build.
//
// Build stops at a row that it cannot index, for example with a *DuplicateError or a *DecodeError.
// Replace or delete that row and call Build again. If the index is dropped during the build, Build
// fails with ErrNotBuilt.
func (x *Secondary[I, K, V]) Build(ctx context.Context, db model.DB) error {
	return x.BuildWith(ctx, db, BuildOptions{})
}

// BuildWith is Build with options.
func (x *Secondary[I, K, V]) BuildWith(ctx context.Context, db model.DB, opts BuildOptions) error {
	if opts.BatchRows < 0 || opts.BatchRows > maxBatchRows {
		problem := fmt.Errorf("expected 0 to %d, found %d", maxBatchRows, opts.BatchRows)
		return x.table.space.invalid("BatchRows", problem)
	}
	if opts.BatchRows == 0 {
		opts.BatchRows = defaultBatchRows
	}
	b := builder[K, V]{table: x.table, index: x.index, db: db}
	if err := txn.Update(ctx, db, b.begin); err != nil {
		return err
	}
	for size := opts.BatchRows; b.record.State != stateReady; {
		var result batchResult
		err := txn.Update(ctx, db, func(tx *txn.Tx) (err error) {
			result, err = b.batch(tx, size)
			return err
		})
		if errors.Is(err, model.ErrCompacted) { // Update does not retry for scan, which reads outside it.
			continue
		}
		if errors.Is(err, model.ErrTooLarge) && size > 1 {
			size /= 2
			continue
		}
		if err != nil {
			return err
		}
		if opts.Progress != nil {
			opts.Progress(result.rows)
		}
		b.record.State, size = result.state, min(size+1+size/8, opts.BatchRows)
	}
	return nil
}

// builder is one call of Build.
type builder[K, V any] struct {
	table  *Table[K, V]
	index  *index[V]
	db     model.DB
	record indexRecord
}

// begin makes writers maintain the index, unless they already do.
func (b *builder[K, V]) begin(tx *txn.Tx) error {
	s, name := b.table.space, b.index.name
	c, err := s.readCatalog(inTx{tx})
	if err != nil {
		return err
	}
	if b.record = c.Indexes[name]; b.record.maintained() {
		return b.index.matches(s, b.record)
	}
	// Finish an interrupted drop while the catalog still names its generation.
	if err := purge(tx.Context(), b.db, s.indexKeys(name, b.record)); err != nil {
		return err
	}
	b.record = indexRecord{State: stateBuilding, Generation: b.record.Generation + 1, definition: b.index.definition}
	s.writeCatalog(tx, c.with(name, b.record))
	return nil
}

// progress is the position of a build, stored as MessagePack.
type progress struct {
	// Next is the lowest encoded row key that has not been scanned.
	Next []byte `msgpack:"next"`
	Rows int    `msgpack:"rows"`
}

type batchResult struct {
	state indexState
	rows  int
}

// batch indexes the next rows and advances the build.
func (b *builder[K, V]) batch(tx *txn.Tx, size int) (batchResult, error) {
	s, name := b.table.space, b.index.name
	c, err := s.readCatalog(inTx{tx})
	if err != nil {
		return batchResult{}, err
	}
	r := c.Indexes[name]
	if !r.maintained() || r.Generation != b.record.Generation {
		return batchResult{}, s.indexError(name, ErrNotBuilt, "it was dropped during the build")
	}
	keys := s.indexKeys(name, r)
	var at progress
	if item, found, err := (inTx{tx}).get(keys.progress()); err != nil {
		return batchResult{}, err
	} else if found {
		if err := (msgpackCodec{}).Unmarshal(item.Value, &at); err != nil {
			return batchResult{}, &DecodeError{StoreKey: item.Key, Err: err}
		}
	}
	if r.State == stateReady {
		return batchResult{r.State, at.Rows}, nil
	}
	missing, more, err := b.scan(tx.Context(), keys, &at, size)
	for i := 0; i < len(missing) && err == nil; i++ {
		err = b.indexRow(tx, missing[i])
	}
	if err != nil {
		return batchResult{}, err
	}
	if !more {
		r.State = stateReady
		s.writeCatalog(tx, c.with(name, r))
	}
	data, err := msgpackCodec{}.Marshal(at)
	tx.Put(keys.progress(), data)
	return batchResult{r.State, at.Rows}, err
}

// scan advances at over up to size rows, and returns the keys of those that are not indexed.
//
// It reads outside the transaction, so that busy rows cannot starve the build. That is safe because
// every write since begin has indexed its row. A row can therefore cause only one conflict: the
// retry finds it indexed.
func (b *builder[K, V]) scan(
	ctx context.Context, keys indexKeys, at *progress, size int,
) (missing [][]byte, more bool, err error) {
	rows, references := b.table.space.rows, keys.references()
	from := &snapshot{ctx: ctx, db: b.db}
	list := func(prefix string) (model.RangeResult, error) {
		start := join(prefix, at.Next)
		return from.Range(ctx, model.RangeOptions{
			From: start[:min(len(start), model.MaxBoundBytes)], To: model.PrefixEnd([]byte(prefix)),
			Limit: size, KeysOnly: true,
		})
	}
	page, err := list(rows)
	if err != nil {
		return nil, false, err
	}
	known, err := list(references)
	if err != nil {
		return nil, false, err
	}
	indexed := map[string]bool{}
	for _, item := range known.Items {
		indexed[string(item.Key[len(references):])] = true
	}
	for _, item := range page.Items {
		rowKey := item.Key[len(rows):]
		if !indexed[string(rowKey)] {
			missing = append(missing, rowKey)
		}
		at.Next, at.Rows = append(slices.Clip(rowKey), 0), at.Rows+1
	}
	return missing, page.More, nil
}

func (b *builder[K, V]) indexRow(tx *txn.Tx, rowKey []byte) error {
	item, found, err := inTx{tx}.get(join(b.table.space.rows, rowKey))
	if !found {
		return err
	}
	row, err := b.table.decodeRow(item)
	if err != nil {
		return err
	}
	change, err := b.table.planEntries(tx, b.index, b.record, rowKey, row.Value)
	if err == nil {
		change.apply(tx, item.Lease)
	}
	return err
}

// Rebuild drops the index and builds it again. Until the build completes, queries of the index fail
// with ErrNotBuilt. If you have changed the index function, deploy the new function to every writer
// first. Call Rebuild from only one process. If Rebuild is interrupted after it has dropped the
// index, call Build.
func (x *Secondary[I, K, V]) Rebuild(ctx context.Context, db model.DB) error {
	if err := x.table.DropIndex(ctx, db, x.index.name); err != nil && !errors.Is(err, model.ErrNotFound) {
		return err
	}
	return x.Build(ctx, db)
}

// DropIndex removes an index from the store, whether or not this program declares it. Programs that
// still declare the index stop maintaining it, and their queries of it fail with ErrNotBuilt. If
// DropIndex is interrupted, call it again. DropIndex fails with kv.ErrNotFound if the store has no
// record of the index. That record is created the first time a program that declares the index puts
// a row or calls Build.
func (t *Table[K, V]) DropIndex(ctx context.Context, db model.DB, name string) error {
	var dropped indexRecord
	err := txn.Update(ctx, db, func(tx *txn.Tx) error {
		c, err := t.space.readCatalog(inTx{tx})
		if err != nil {
			return err
		}
		r, recorded := c.Indexes[name]
		if !recorded {
			return fmt.Errorf("table %s: the store has no index %q: %w", t.space.name, name, model.ErrNotFound)
		}
		if dropped = (indexRecord{State: stateUnbuilt, Generation: r.Generation}); r.maintained() {
			t.space.writeCatalog(tx, c.with(name, dropped))
		}
		return nil
	})
	if err != nil {
		return err
	}
	return purge(ctx, db, t.space.indexKeys(name, dropped))
}

// purge deletes the keys of an index generation that the catalog has dropped, and that is therefore
// no longer written. DeletePrefix would not do: in a session it is one transaction, whose size is
// limited.
func purge(ctx context.Context, db model.DB, keys indexKeys) error {
	for {
		page, err := db.Range(ctx, model.RangeOptions{Prefix: []byte(keys), Limit: purgeKeys, KeysOnly: true})
		if err != nil || len(page.Items) == 0 {
			return err
		}
		end := append(page.Items[len(page.Items)-1].Key, 0)
		if _, err := db.DeleteRange(ctx, []byte(keys), end); err != nil {
			return err
		}
	}
}

// Verify compares the index with the table's rows, reading both at the same store revision. It
// fails with ErrIndexMismatch if an index entry is missing, wrong or left over. Possible causes are
// a changed index function, and writes to the table's keys that bypassed this package. Rebuild
// repairs the index.
func (x *Secondary[I, K, V]) Verify(ctx context.Context, db model.DB) error {
	s, from := x.table.space, &snapshot{ctx: ctx, db: db}
	keys, err := x.index.readable(s, from)
	if err != nil {
		return err
	}
	expected := 0
	for items, err := range from.scan(model.RangeOptions{Prefix: []byte(s.rows)}) {
		for i := 0; i < len(items) && err == nil; i++ {
			var entries int
			entries, err = x.verifyRow(from, keys, items[i])
			expected += entries
		}
		if err != nil {
			return err
		}
	}
	found, err := from.count(model.RangeOptions{Prefix: []byte(keys.entries())})
	if err == nil && found != expected {
		err = s.indexError(x.index.name, ErrIndexMismatch,
			"expected %d entries, found %d; call Rebuild", expected, found)
	}
	return err
}

// verifyRow checks that a row has its reference and its entries, and returns the number of entries.
func (x *Secondary[I, K, V]) verifyRow(from source, keys indexKeys, item model.Item) (int, error) {
	row, err := x.table.decodeRow(item)
	if err != nil {
		return 0, err
	}
	values, err := x.index.values(row.Value)
	if err != nil {
		return 0, &rowError{item.Key, err}
	}
	rowKey := item.Key[len(x.table.space.rows):]
	wanted := [][]byte{join(keys.references(), rowKey)}
	for _, value := range values {
		wanted = append(wanted, keys.entry(value, rowKey))
	}
	found, err := from.getAll(wanted)
	if err != nil {
		return 0, err
	}
	wrong := func(i model.Item) bool { return i.Key == nil || i.Lease != item.Lease }
	if slices.ContainsFunc(found, wrong) || !slices.Equal(parseReference(found[0].Value), values) {
		return 0, x.index.stale(x.table.space, item.Key)
	}
	return len(values), nil
}
