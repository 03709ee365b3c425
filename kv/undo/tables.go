package undo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/internal/table/tablekey"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A table goes back in one of two ways. By row, each row is written together with its index entries and its deadline,
// so the indexes stay valid whatever else has changed. By key, its keys are written like any others, and
// tablecatalog.Guard marks the indexes for rebuilding unless the whole table equals its past state.

// maxLackingRows limits the memory of table.lacking. A table with more goes back by key.
const maxLackingRows = 1 << 22

// errByKey means that a table can't go back by row after all, so that the comparison has to start over.
var errByKey = errors.New("undo: the table has to go back by key")

// table is a table that had a catalog in the past state.
type table struct {
	name  string
	byRow bool
	// now is the present catalog. indexes are those of its indexes in which rows get their past entries.
	now     tablecatalog.Catalog
	indexes []index
	// passesThen and passesNow are the past and the present records. migrates is set if rows may have had a migration.
	passesThen, passesNow tablecatalog.Passes
	migrates              bool
	// exists is set if the table has a catalog now, and sameStamp if that shows no change of the records since.
	exists, sameStamp bool
	// stages are the states before the past one from which rows return, oldest first.
	stages []stage
	// lacking has the hashes of the row keys that have lost an index key.
	lacking map[uint64]struct{}
	seed    maphash.Seed
	// deadlines is nil until it is needed; see deadlineInTable.
	deadlines map[model.LeaseID]time.Time
	// past and current read the keys that go with a row, by their prefixes.
	past, current map[string]*finder
}

type index struct {
	tablecatalog.Layout
	unique bool
}

// tableOf returns the table to which a key belongs, or nil. It remembers only one, since keys come in order.
func (p *plan) tableOf(ctx context.Context, key []byte) (*table, error) {
	name, _ := tablecatalog.SectionOf(key)
	if name == "" {
		return nil, nil
	}
	if name != p.tableName {
		t, err := p.openTable(ctx, name)
		if err != nil {
			return nil, err
		}
		p.tableName, p.table = name, t
	}
	return p.table, nil
}

// readCatalog returns a nil item if the table has no catalog.
func readCatalog(
	ctx context.Context, store paging.Store, name string, revision model.Revision,
) (tablecatalog.Catalog, *model.Item, error) {
	key := []byte(name + "/catalog")
	page, err := store.Range(ctx, model.RangeOptions{From: key, To: keyAfter(key), Revision: revision})
	if err != nil || len(page.Items) == 0 || !tablecatalog.IsCatalog(page.Items[0]) {
		return tablecatalog.Catalog{}, nil, err
	}
	c, err := tablecatalog.Parse(page.Items[0].Value)
	return c, &page.Items[0], err
}

func (p *plan) openTable(ctx context.Context, name string) (*table, error) {
	past, pastItem, err := readCatalog(ctx, p.past, name, p.result.Revision)
	if isDenied(err) {
		return nil, nil
	} else if pastItem == nil || err != nil {
		return nil, err
	}
	t := &table{
		name: name, byRow: p.opts.Table != "", lacking: map[uint64]struct{}{}, seed: maphash.MakeSeed(),
		past: map[string]*finder{}, current: map[string]*finder{},
	}
	if p.opts.Delete != "" {
		t.stages = p.trace.target.stages[name]
	}
	var nowItem *model.Item
	if t.now, nowItem, err = readCatalog(ctx, p.cluster, name, model.Latest); err != nil && !isDenied(err) {
		return nil, err
	}
	t.exists = nowItem != nil
	if err := p.readMigrations(ctx, t, past, t.now); err != nil {
		return nil, err
	}
	if !t.exists {
		p.tables.Survey(*pastItem) // Without a catalog, nothing would show which migrations the rows have had.
	}
	if !t.byRow && (p.opts.Overwrite || p.byKey[name] || !p.opts.selectsWholeRows(name)) {
		return t, nil
	}
	_, err = p.cluster.Range(ctx, model.RangeOptions{Prefix: []byte(name + "/"), KeysOnly: true, Limit: 1})
	takesEntries := t.now.CanTakeEntries(past)
	for _, s := range t.stages {
		takesEntries = takesEntries && t.now.CanTakeEntries(s.catalog)
	}
	switch {
	case isDenied(err) && !t.byRow: // The caller may have rights on the rows and the catalog alone.
	case err != nil:
		return nil, err
	case nowItem != nil && takesEntries:
		t.byRow = true
		for indexName, x := range t.now.Indexes {
			if x.Maintained() {
				t.indexes = append(t.indexes, index{tablecatalog.LayoutOf(name, indexName, x), x.Unique})
			}
		}
		slices.SortFunc(t.indexes, func(a, b index) int { return bytes.Compare([]byte(a.Prefix), []byte(b.Prefix)) })
		p.tables.Keep(name, t.now)
	}
	return t, nil
}

// selectsWholeRows reports whether the prefixes select all of a table, or nothing of it but rows.
func (o *Options) selectsWholeRows(name string) bool {
	whole, rows := []byte(name+"/"), []byte(name+"/row/")
	isOtherPart := func(prefix []byte) bool { return bytes.HasPrefix(prefix, whole) && !bytes.HasPrefix(prefix, rows) }
	return covers(o.prefixes(), whole) || !slices.ContainsFunc(o.prefixes(), isOtherPart)
}

// selectedRows returns the keys of the rows that Options.Table and Options.Fields select.
func (p *plan) selectedRows(ctx context.Context) (model.Span, error) {
	name, fields := p.opts.Table, p.opts.Fields
	c, item, err := readCatalog(ctx, p.past, name, p.result.Revision)
	switch {
	case err != nil:
		return model.Span{}, err
	case item == nil && p.opts.Delete != "":
		return model.Span{}, fmt.Errorf("%w: the delete %s has nothing of a table %s", ErrUnavailable, p.opts.Delete, name)
	case item == nil:
		return model.Span{}, fmt.Errorf("%w: there was no table %s at revision %d", ErrUnavailable, name, p.result.Revision)
	case len(fields) == 0:
		return spanOf([]byte(name + "/row/")), nil
	case c.Encoding.Key == "":
		return model.Span{}, &model.InvalidError{
			Field: "fields", Problem: "expected none, because the table's catalog does not record the type of its keys",
		}
	}
	keyType, err := tablekey.ParseType(c.Encoding.Key, true)
	var from []byte
	if err == nil {
		from, err = keyType.Encode(name+"/row/", fields)
	}
	if err != nil {
		return model.Span{}, &model.InvalidError{Field: "fields", Problem: err.Error()}
	}
	if !keyType.Terminated(len(fields) - 1) { // A whole key matches only itself.
		return model.Span{From: from, To: keyAfter(from)}, nil
	}
	return spanOf(from), nil
}

// goesWithRow reports whether a missing key of a table that goes back by row is left to its row.
func (p *plan) goesWithRow(ctx context.Context, t *table, past *model.Item) (bool, error) {
	_, section := tablecatalog.SectionOf(past.Key)
	rest := past.Key[min(len(past.Key), len(t.name)+len(section)+2):]
	switch section {
	case "index":
		for _, x := range t.indexes {
			switch {
			case bytes.HasPrefix(past.Key, []byte(x.Entries())):
				_, rowKey := x.Split(*past)
				t.lacking[maphash.Bytes(t.seed, rowKey)] = struct{}{}
			case bytes.HasPrefix(past.Key, []byte(x.References())):
				t.lacking[maphash.Bytes(t.seed, x.RowOfReference(past.Key))] = struct{}{}
			}
		}
		if len(t.lacking) > maxLackingRows {
			return false, p.startOver(t)
		}
		return true, nil
	case "ttl", "due": // If the row is still the same, this key was deleted by itself.
		then, now, err := p.findBoth(ctx, t, t.name+"/row/", append([]byte(t.name+"/row/"), rest...), 0)
		return then == nil || !same(then, now), err
	}
	return false, nil
}

// checkUnchangedRow fails if a row that needs no change has lost index keys, which then were deleted by themselves.
func (p *plan) checkUnchangedRow(t *table, key []byte) error {
	if _, lacks := t.lacking[maphash.Bytes(t.seed, t.rowKey(key))]; lacks {
		return p.startOver(t)
	}
	return nil
}

func (p *plan) startOver(t *table) error {
	p.byKey[t.name] = true
	return errByKey
}

func (t *table) rowKey(key []byte) []byte { return key[len(t.name)+len("/row/"):] }

// findBoth returns a key's past item, and its present one as of atLeast or later. Either may be nil.
func (p *plan) findBoth(
	ctx context.Context, t *table, prefix string, key []byte, atLeast model.Revision,
) (then, now *model.Item, err error) {
	if t.past[prefix] == nil {
		end := model.PrefixEnd([]byte(prefix))
		t.past[prefix] = &finder{store: p.past, revision: p.result.Revision, end: end}
		t.current[prefix] = &finder{store: p.cluster, end: end}
	}
	if then, err = t.past[prefix].find(ctx, key, 0); err != nil {
		return nil, nil, err
	}
	now, err = t.current[prefix].find(ctx, key, atLeast)
	return then, now, err
}
