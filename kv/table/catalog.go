package table

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

type (
	catalog         = tablecatalog.Catalog
	indexRecord     = tablecatalog.Index
	indexKeys       = tablecatalog.Layout
	encoding        = tablecatalog.Encoding
	progress        = tablecatalog.Progress
	migrationRecord = tablecatalog.Migration
)

type parsedCatalog struct {
	data    []byte
	catalog catalog
}

var errBadCatalog = errors.New("not a catalog that this program can use")

// readCatalog fails if the table has rows in another encoding than the declared one. If it has none,
// the result has no encoding, so that the next put records the declared one. It also makes the check of checkVersion.
func (t *core) readCatalog(from source) (catalog, error) {
	c, err := t.readAnyCatalog(from)
	if err != nil {
		return c, err
	}
	if compatible(c.Encoding, t.encoding()) {
		return c, t.checkVersion(from, c)
	}
	empty, err := isEmpty(from, t.rows)
	if err == nil && !empty {
		err = fmt.Errorf("table %s: %w: it is %s here and %s in the store; "+
			"declare the stored encoding (see table.Codec), or copy the rows to a new table",
			t.name, ErrEncodingMismatch, describeEncoding(t.encoding()), describeEncoding(c.Encoding))
	}
	c.Encoding = encoding{}
	c, _ = c.WithVersion(t.version().Version) // The last version's names belong to its encoding.
	return c, err
}

func compatible(stored, declared encoding) bool {
	if stored.Value == "" || declared.Value == "" {
		stored.Value = declared.Value
	}
	return stored.Codec == "" || stored == declared
}

// readAnyCatalog is readCatalog for operations that touch no row. A missing catalog has no Format.
func (t *core) readAnyCatalog(from source) (catalog, error) {
	if c, ok := t.cachedCatalog(from); ok {
		return c, nil
	}
	c, err := t.fetchCatalog(from)
	if s, ok := from.(*snapshot); ok && err == nil {
		s.catalog = c
		s.catalogOf = t
	}
	return c, err
}

func (t *core) fetchCatalog(from source) (catalog, error) {
	t.prefetchLastRecord(from)
	reads := openReads(from)
	defer reads.release()
	items, err := reads.get(from, t.catalogKey)
	if len(items) == 0 {
		return catalog{}, err
	}
	parsed := &t.statesAt(from).parsed
	if last := parsed.Load(); last != nil && bytes.Equal(last.data, items[0].Value) {
		return last.catalog, nil
	}
	data := bytes.Clone(items[0].Value)
	c, err := tablecatalog.Parse(data)
	if err != nil {
		return c, fmt.Errorf("table %s: key %s is %w: %w", t.name, t.catalogKey, errBadCatalog, err)
	}
	parsed.Store(&parsedCatalog{data, c})
	return c, nil
}

// cachedCatalog returns the catalog if the source has read it before. A get would cost a client's query a round trip,
// and a transaction a copy for each written row.
func (t *core) cachedCatalog(from source) (catalog, bool) {
	if s, ok := from.(*snapshot); ok {
		return s.catalog, s.catalogOf == t
	}
	s, ok := from.(inTx)
	last := t.statesAt(from).parsed.Load()
	if !ok || last == nil || s.tx.Err() != nil {
		return catalog{}, false
	}
	data, cached := s.tx.Internal().Buffer.Cached(t.catalogKey)
	return last.catalog, cached && bytes.Equal(last.data, data)
}

// latestCatalog returns c, or the catalog with which a callback's write has replaced it.
func (t *core) latestCatalog(tx *txn.Tx, c catalog) catalog {
	if attempt := tx.Internal(); attempt.Reentered.Load() && attempt.Buffer.Wrote(t.catalogKey) {
		c, _ = t.readAnyCatalog(inTx{tx}) // Only a failed transaction can't read its own write.
	}
	return c
}

func (t *core) writeCatalog(tx *txn.Tx, c catalog) {
	c.Format = cmp.Or(c.Format, tablecatalog.Format)
	putMetadata(tx, t.catalogKey, c.Marshal())
}

// changeRecord modifies the record of an index as the transaction has it now.
func (t *core) changeRecord(tx *txn.Tx, index string, change func(*indexRecord)) error {
	c, err := t.readAnyCatalog(inTx{tx})
	if err != nil {
		return err
	}
	r := c.Indexes[index]
	change(&r)
	t.writeCatalog(tx, c.With(index, r))
	return nil
}

// openCatalog is readCatalog for a transaction that may create the table. It chooses the format of a new one.
func (t *core) openCatalog(tx *txn.Tx) (catalog, error) {
	c, err := t.readCatalog(inTx{tx})
	if err != nil || c.Format != 0 || t.options.LegacyLayout {
		return c, err
	}
	// Release 0.3 writes no catalog for a table without indexes. Any other creator conflicts on the catalog.
	empty, err := isEmpty(inTx{tx}.untracked(), t.rows)
	if empty {
		c.Format = tablecatalog.CompactFormat
	}
	return c, err
}

// newRecord returns the record of a new generation of an index.
func newRecord(c catalog, x *index, state tablecatalog.State) indexRecord {
	return indexRecord{
		State:      state,
		Generation: c.Indexes[x.name].Generation + 1,
		Definition: x.Definition,
		Marks:      true,
		Rebuild:    c.Indexes[x.name].Rebuild,
		Compact:    c.Format == tablecatalog.CompactFormat,
	}
}

// register returns the catalog for a write. It fails if this program can't read the stored rows.
func (t *core) register(tx *txn.Tx) (catalog, error) {
	c, err := t.openCatalog(tx)
	before := c
	if err == nil && t.needsAdmission(c) {
		c, err = t.admitKinds(tx, c)
		if err == nil { // This write changes the catalog anyway, which saves prepareAfter one of its own.
			c = t.recordBuild(tx, c)
		}
	}
	if err != nil {
		return c, err
	}
	c, err = t.recordDeclarations(tx, c)
	if err == nil {
		c, err = t.announceMigrations(tx, before, c)
	}
	if err == nil {
		t.prepareAfter(tx, c)
	}
	return c, err
}

// recordDeclarations records the encoding and the declared indexes if the store has not seen them. Such an index
// is ready at once if the table is empty.
func (t *core) recordDeclarations(tx *txn.Tx, c catalog) (catalog, error) {
	if c.Encoding.Codec == "" && t.decodesRows(inTx{tx}.untracked()) {
		c = t.latestCatalog(tx, c)
		c.Encoding = t.encoding()
		t.writeCatalog(tx, c)
	}
	for _, x := range t.declaredIndexes() {
		if _, recorded := c.Indexes[x.name]; recorded {
			continue
		}
		empty, err := isEmpty(inTx{tx}, t.rows)
		if err != nil {
			return c, err
		}
		c = t.latestCatalog(tx, c)
		if _, recorded := c.Indexes[x.name]; recorded {
			continue
		}
		r := indexRecord{State: tablecatalog.Unbuilt}
		if empty {
			r = newRecord(c, x, tablecatalog.Ready)
		}
		c = c.With(x.name, r)
		t.writeCatalog(tx, c)
	}
	return c, tx.Err()
}

// decodesRows reports whether the table's first rows can be decoded. A program with a wrong
// declaration must not record it, because that would lock out the programs that wrote the rows.
func (t *core) decodesRows(from source) bool {
	if from.confirm() != nil {
		return false
	}
	for item, err := range each(from, startingAt(t.rows, nil, 4)) {
		if err != nil || t.decode(item).err != nil {
			return false
		}
	}
	return true
}

// checkEncoding is the check of readCatalog for a read that needs no catalog, of rows that were
// written up to a revision. It reads the catalog only until that has an encoding.
func (t *core) checkEncoding(ctx context.Context, db model.DB, written model.Revision) error {
	state := t.stores.of(db)
	if uint64(written) < state.checkedBelow.Load() {
		return nil
	}
	below, err := t.readEncoding(&snapshot{ctx: ctx, db: db}, written)
	if err == nil {
		state.checkedBelow.Store(uint64(below))
	}
	return err
}

// readEncoding is the read of checkEncoding. Rows that were written below its result need no further check.
func (t *core) readEncoding(from *snapshot, written model.Revision) (below model.Revision, _ error) {
	c, err := t.readCatalog(from)
	switch {
	case errors.Is(err, ErrEncodingMismatch):
		return 0, err
	case fault.IsPermanent(err):
		// The user may have the right to read only rows. Unlike such a user, a store that has closed or failed also
		// refuses a read that needs no right. Its rows must not skip the check of their encoding.
		if _, probe := from.db.Range(from.ctx, paging.NoKeys(model.Local)); probe != nil {
			return 0, probe
		}
		t.stateAt(from).rowsOnly.Store(true)
		return written + 1, nil
	case err != nil && !errors.Is(err, errBadCatalog):
		return 0, err
	}
	t.stateAt(from).rowsOnly.Store(false)
	if err := t.lookAtMigrations(from, c); err != nil {
		return 0, err
	}
	if !mayBeStale(from) {
		t.prepareSoon(from.ctx, from.db, c)
		if isMarked(c) && len(t.declaredMigrations()) > 0 { // Rows that nobody reads must not owe it for ever.
			t.migrateSoon(from.ctx, from.db)
		}
	}
	if c.Encoding.Codec == "" {
		return from.revision + 1, nil
	}
	return math.MaxUint64, nil
}

// checkEncodingAt is checkEncoding for the store of a source, or checkSchema if the source may be stale.
func (t *core) checkEncodingAt(from source, written model.Revision) error {
	if mayBeStale(from) {
		return t.checkSchema(from, written)
	}
	ctx, db := from.store()
	return from.fail(t.checkEncoding(ctx, db, written))
}

func describeEncoding(e encoding) string {
	return fmt.Sprintf("the codec %q with keys of %q and values of %q", e.Codec, e.Key, e.Value)
}
