package schema

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

type parsedCatalog struct {
	data    []byte
	catalog tablecatalog.Catalog
}

// ErrBadCatalog means that the catalog's key has a value which can't be parsed.
var ErrBadCatalog = errors.New("not a catalog that this program can use")

// ReadCatalog fails if the table has rows in another encoding than the declared one. If it has none,
// the result has no encoding, so that the next put records the declared one. It also makes the check of checkVersion.
func (t *Table) ReadCatalog(from source.Source) (tablecatalog.Catalog, error) {
	c, err := t.ReadAnyCatalog(from)
	if err != nil {
		return c, err
	}
	if compatible(c.Encoding, t.Encoding()) {
		return c, t.checkVersion(from, c)
	}
	empty, err := source.IsEmpty(from, t.Rows)
	if err == nil && !empty {
		err = fmt.Errorf("table %s: %w: it is %s here and %s in the store; "+
			"declare the stored encoding (see table.Codec), or copy the rows to a new table",
			t.Name, ErrEncodingMismatch, describeEncoding(t.Encoding()), describeEncoding(c.Encoding))
	}
	c.Encoding = tablecatalog.Encoding{}
	c, _ = c.WithVersion(t.version().Version) // The last version's names belong to its encoding.
	return c, err
}

func compatible(stored, declared tablecatalog.Encoding) bool {
	if stored.Value == "" || declared.Value == "" {
		stored.Value = declared.Value
	}
	return stored.Codec == "" || stored == declared
}

func describeEncoding(e tablecatalog.Encoding) string {
	return fmt.Sprintf("the codec %q with keys of %q and values of %q", e.Codec, e.Key, e.Value)
}

// ReadAnyCatalog is ReadCatalog for operations that touch no row. A missing catalog has no Format.
func (t *Table) ReadAnyCatalog(from source.Source) (tablecatalog.Catalog, error) {
	if c, ok := t.cachedCatalog(from); ok {
		return c, nil
	}
	c, err := t.fetchCatalog(from)
	if s, ok := from.(*source.Snapshot); ok && err == nil {
		s.Catalog = new(c)
		s.CatalogOf = t
	}
	return c, err
}

func (t *Table) fetchCatalog(from source.Source) (tablecatalog.Catalog, error) {
	t.prefetchLastRecord(from)
	item, found, err := from.Get(t.CatalogKey)
	if !found {
		return tablecatalog.Catalog{}, err
	}
	parsed := t.parsedFor(source.MayBeStale(from))
	if last := parsed.Load(); last != nil && bytes.Equal(last.data, item.Value) {
		return last.catalog, nil
	}
	data := bytes.Clone(item.Value)
	c, err := tablecatalog.Parse(data)
	if err != nil {
		return c, fmt.Errorf("table %s: key %s is %w: %w", t.Name, t.CatalogKey, ErrBadCatalog, err)
	}
	parsed.Store(&parsedCatalog{data, c})
	return c, nil
}

// prefetchLastRecord fetches the catalog along with the record that a write reads next, which saves a round trip.
func (t *Table) prefetchLastRecord(from source.Source) {
	s, isUpdate := source.AsUpdate(from)
	if !isUpdate || !source.Prefetches(s.Tx) {
		return
	}
	if key := t.StateAt(from).LastRecord.Load(); key != nil && *key != nil {
		s.Tx.Internal().Reader.Prefetch([][]byte{t.CatalogKey, *key}, nil)
	}
}

// cachedCatalog returns the catalog if the source has read it before. A get would cost a client's query a round trip,
// and a transaction a copy for each written row.
func (t *Table) cachedCatalog(from source.Source) (tablecatalog.Catalog, bool) {
	if s, ok := from.(*source.Snapshot); ok {
		if s.CatalogOf != t {
			return tablecatalog.Catalog{}, false
		}
		return *s.Catalog, true
	}
	s, ok := from.(source.InTx)
	last := t.parsedFor(source.MayBeStale(from)).Load()
	if !ok || last == nil || s.Tx.Err() != nil {
		return tablecatalog.Catalog{}, false
	}
	data, cached := s.Tx.Internal().Buffer.Cached(t.CatalogKey)
	return last.catalog, cached && bytes.Equal(last.data, data)
}

func (t *Table) parsedFor(stale bool) *atomic.Pointer[parsedCatalog] {
	if stale {
		return &t.parsedStale
	}
	return &t.parsed
}

// LastCatalog returns the catalog that was parsed last in any store, for stale reads or for the others. It may be zero.
func (t *Table) LastCatalog(stale bool) tablecatalog.Catalog {
	if last := t.parsedFor(stale).Load(); last != nil {
		return last.catalog
	}
	return tablecatalog.Catalog{}
}

// LatestCatalog returns c, or the catalog with which a callback's write has replaced it.
func (t *Table) LatestCatalog(tx *txn.Tx, c tablecatalog.Catalog) tablecatalog.Catalog {
	if attempt := tx.Internal(); attempt.Reentered.Load() && attempt.Buffer.Wrote(t.CatalogKey) {
		c, _ = t.ReadAnyCatalog(source.In(tx)) // Only a failed transaction can't read its own write.
	}
	return c
}

// IsMissing reports whether the store has no such table. Release 0.3 writes no catalog for a table without indexes.
func (t *Table) IsMissing(tx *txn.Tx) (bool, error) {
	c, err := t.ReadAnyCatalog(source.In(tx))
	if err != nil || c.Format != 0 {
		return false, err
	}
	empty, err := source.IsEmpty(source.In(tx), t.Rows)
	return empty && err == nil, err
}

// WriteCatalog replaces the catalog.
func (t *Table) WriteCatalog(tx *txn.Tx, c tablecatalog.Catalog) {
	c.Format = cmp.Or(c.Format, tablecatalog.Format)
	source.PutMetadata(tx, t.CatalogKey, c.Marshal())
}

// ChangeRecord modifies the record of an index as the transaction has it now.
func (t *Table) ChangeRecord(tx *txn.Tx, index string, change func(*tablecatalog.Index)) error {
	c, err := t.ReadAnyCatalog(source.In(tx))
	if err != nil {
		return err
	}
	r := c.Indexes[index]
	change(&r)
	t.WriteCatalog(tx, c.With(index, r))
	return nil
}
