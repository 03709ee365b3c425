package query

import (
	"bytes"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/internal/table/owed"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Match is a selected row. Its slices, and what its value points to, are valid only until the run continues.
type Match struct {
	schema.Decoded
	// position is nil for a row whose index values can't be computed.
	position []byte
	storeKey []byte
	// size is the length of the stored value.
	size int
}

// Run calls visit for each match until it returns false. expected is the number of matches that visit
// will take, or 0 if that is unknown. The value of the match at which visit stops stays valid.
func (q *Selection) Run(from source.Source, expected int, visit func(Match) bool) error {
	visited, err := q.runOnce(from, expected, visit)
	if !visited && source.RestartAfter(from, err) {
		_, err = q.runOnce(from, expected, visit)
	}
	return err
}

// runOnce also reports whether it has called visit.
func (q *Selection) runOnce(from source.Source, expected int, visit func(Match) bool) (visited bool, _ error) {
	reads := source.OpenReads(from)
	defer reads.Release()
	r := newRun(reads)
	v := r.view
	defer v.memory.reset()
	*r = queryRun{Selection: q, source: from, view: v, visit: visit, expected: expected}
	if err := q.locateIn(v, from); err != nil {
		return false, err
	}
	r.unmigrated = v.unmigrated
	if s, ok := source.AsUpdate(from); ok {
		r.update = s
		r.yielded = map[string]bool{}
	}
	r.scan = viewScan{view: v, from: from, visitor: r}
	if reads == nil {
		r.scan.related = q.related(from, v)
	}
	defer r.stopHold()
	more, err := r.scan.run(expected)
	// These come last, so that they keep nobody from the other rows.
	for i := 0; more && i < len(v.unreadable); i++ {
		r.visited = true
		more = visit(Match{Decoded: v.unreadable[i]})
	}
	return r.visited, err
}

// queryRun is one run of a query.
type queryRun struct {
	*Selection
	source source.Source
	view   *view
	scan   viewScan
	// visit and expected are the arguments of Run. visited is set once visit has been called.
	visit    func(Match) bool
	expected int
	visited  bool
	// unmigrated is nil in a run that compares the stored entries with the stored rows.
	unmigrated owed.MigratedRows
	// In a transaction that can write, update is the source, and yielded has the keys of the rows that an
	// index query has yielded.
	update  source.InTx
	yielded map[string]bool
	// hold is nil until the caller's code runs between two reads. Its timer may outlive the run.
	hold *paging.Hold
	// lastValue is the memory of the last row that was decoded, or nil.
	lastValue any
}

// visitChunk implements chunkVisitor.
func (r *queryRun) visitChunk(items []model.Item) (more bool, _ error) {
	runsCallerCode := r.expected == 0 || len(r.filters) > 0
	if runsCallerCode && r.hold == nil {
		r.hold = new(paging.Hold)
		source.StartHold(r.hold, r.source)
	}
	return r.visitRows(items)
}

func (r *queryRun) stopHold() {
	if r.hold != nil {
		r.hold.Stop()
	}
}

// getRows is source.GetLeading. The items are valid until its next call.
func (r *queryRun) getRows(storeKeys [][]byte) ([]model.Item, error) {
	s, ok := r.source.(*source.Snapshot)
	if ok && r.view.reads == nil && r.view.only != nil && len(storeKeys) == 1 {
		row, _, err := s.Get(storeKeys[0]) // A get costs half as much as a transaction of one.
		return []model.Item{row}, err
	}
	return r.view.reads.GetLeading(r.source, storeKeys)
}

func (r *queryRun) wrote(storeKey []byte) bool {
	return r.view.reads == nil && source.Wrote(r.source, storeKey)
}

// visitRows calls visit with the rows for some of the selected keys. It stops if visit returns false or a read fails.
func (r *queryRun) visitRows(items []model.Item) (more bool, err error) {
	var storeKeys [][]byte
	if m := r.view.memory; m != nil {
		storeKeys = r.appendStoreKeys(m.storeKeys[:0], &m.rowKeys, r.view, items)
	} else {
		storeKeys = r.storeKeysOf(r.view, items)
	}
	for done := 0; done < len(items); {
		passed, err := r.visitLeading(items[done:], storeKeys[done:])
		if passed == 0 {
			return false, err
		}
		done += passed
	}
	return true, nil
}

// visitLeading is visitRows for as many rows as one read returns. It returns their number, or 0 to stop.
func (r *queryRun) visitLeading(items []model.Item, storeKeys [][]byte) (_ int, err error) {
	rows := items
	if r.index != nil || slices.ContainsFunc(storeKeys, r.wrote) {
		rows, err = r.getRows(storeKeys)
	} else {
		var newest model.Revision
		for i := range items {
			newest = max(newest, items[i].ModRevision)
		}
		err = r.table.rows.CheckEncodingAt(r.source, newest)
	}
	if err != nil {
		return 0, err
	}
	expired, err := r.table.rows.ExpiredAmong(r.source, rows)
	if err != nil {
		return 0, err
	}
	tx, isTx := r.source.(source.InTx)
	for i := range rows {
		if isTx && tx.Tx.Err() != nil { // The body of the loop may have failed it.
			return 0, tx.Tx.Err()
		}
		row := rows[i]
		if !expired[i] && !r.visitRow(items[i].Key[r.view.offset:], storeKeys[i], &row) {
			return 0, nil
		}
	}
	return len(rows), nil
}

// visitRow calls visit if a stored row, which may be missing, is a match. It reports whether to continue.
// It may change *row.
func (r *queryRun) visitRow(position, storeKey []byte, row *model.Item) (more bool) {
	if row.Key == nil && r.wrote(storeKey) {
		return true
	}
	m := Match{position: position, storeKey: storeKey}
	switch {
	case len(r.unmigrated) > 0 && r.unmigrated.Has(storeKey) && !r.wrote(storeKey):
		migrated := r.unmigrated[string(storeKey)]
		if migrated.Deleted {
			return true
		}
		*row = migrated.Item
		m.Decoded = r.table.owed.DecodeMigrated(migrated)
	case row.Key == nil:
		m.Key, m.Err = r.table.schema.DecodeKey(storeKey)
	default:
		r.decode(&m.Decoded, row)
	}
	m.size = len(row.Value)
	if r.index != nil && m.Err == nil && !r.checkEntry(&m, row.Value) {
		return true
	}
	if r.update.Tx != nil && m.Unknown {
		source.NoteUnknown(r.update.Tx, storeKey)
	}
	if len(r.filters) > 0 && !r.accepts(m.Decoded) {
		return true
	}
	r.visited = true
	return r.visit(m)
}

// decode decodes a stored row into d, which is zero.
func (r *queryRun) decode(d *schema.Decoded, row *model.Item) {
	t := r.table
	if r.view.reads != nil && t.schema.CodecKeepsBytes {
		row.Value = bytes.Clone(row.Value)
	}
	r.lastValue = t.schema.Recycle(r.lastValue)
	t.schema.DecodeInto(d, r.lastValue, row)
	if d.Unknown {
		*d = t.schema.CheckRenamed(t.schema.StateAt(r.source), *row, *d)
	}
}

// checkEntry compares a row with the value of the entry that led to it, and reports whether to yield
// the row. They differ if the transaction has changed the row, if the index function has changed, or if
// the row was written as a raw key.
func (r *queryRun) checkEntry(m *Match, data []byte) bool {
	storeKey := m.storeKey
	value, _ := r.index.Keys.Split(m.position[len(lowest):])
	var current []string
	agrees := false
	if m.Value != nil {
		row := r.table.schema.Codec.ForIndexes(data, m.Value)
		agrees = r.index.HasValue != nil && r.index.HasValue(row, value)
		if !agrees {
			current, _ = r.index.Values(row) // An error leaves no values.
		}
	}
	selected := func(value string) bool {
		prefix := string(r.view.From[:r.view.offset]) + lowest
		return r.view.contains(source.Join(prefix+value, r.table.schema.RowKey(storeKey)))
	}
	switch {
	case agrees, slices.ContainsFunc(current, func(v string) bool { return v == string(value) }):
		m.Err = r.view.duplicates[string(value)]
	case !r.wrote(storeKey):
		m.Decoded = schema.Decoded{Key: m.Key, Err: r.table.schema.MismatchError(r.index, storeKey)}
	case r.yielded[string(storeKey)] || !slices.ContainsFunc(current, selected):
		return false
	}
	if r.yielded != nil {
		r.yielded[string(storeKey)] = true
	}
	return true
}
