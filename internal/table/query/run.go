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

// Match is a selected row. It is valid only during the call that gets it, as is what its key and value point to.
type Match struct {
	schema.Decoded
	// Ahead is how many rows have been read and not yet passed, including this one.
	Ahead int
	// position is nil for a row whose index values can't be computed.
	position []byte
	storeKey []byte
	// size is the length of the stored value.
	size int
}

// Run calls visit for each match until it returns false. expected is the number of matches that visit
// will take, or 0 if that is unknown.
func (q *Selection) Run(from source.Source, expected int, visit func(*Match) bool) error {
	_, err := q.run(from, expected, visit)
	return err
}

// run also reports whether it has called visit.
func (q *Selection) run(from source.Source, expected int, visit func(*Match) bool) (visited bool, _ error) {
	visited, err := q.runOnce(from, expected, visit)
	if !visited && source.RestartAfter(from, err) {
		return q.runOnce(from, expected, visit)
	}
	return visited, err
}

func (q *Selection) runOnce(from source.Source, expected int, visit func(*Match) bool) (visited bool, err error) {
	var r *queryRun
	var visitAll func() (more bool, _ error)
	if source.IsLocal(from) {
		l := idleRuns.Get().(*localRun)
		defer l.release()
		r = &l.run
		r.view = &l.view
		r.row = l.row
		l.row = rowMemory{}
		visitAll = l.visitAll
	} else {
		r = &queryRun{view: new(view)}
		visitAll = r.visitByRequests
	}
	r.Selection = q
	r.source = from
	r.visit = visit
	r.expected = expected
	defer r.stopHold()
	more, err := visitAll()
	// These come last, so that they keep nobody from the other rows.
	for i := 0; more && i < len(r.view.unreadable); i++ {
		r.visited = true
		more = visit(&Match{Decoded: r.view.unreadable[i], Ahead: 1})
	}
	return r.visited, err
}

// queryRun is one run of a query.
type queryRun struct {
	*Selection
	source source.Source
	view   *view
	// visit and expected are the arguments of Run. visited is set once visit has been called.
	visit    func(*Match) bool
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
	// match is the argument of visit, and row the memory to which it points.
	match Match
	row   rowMemory
	// reusesValue is set once it is known that no method of the program keeps the address of a decoded value.
	reusesValue bool
}

// rowMemory has the pointers into which the last row was decoded. They may be nil, or of another table's types.
type rowMemory struct{ key, value any }

// visitByRequests visits the selected rows, and reports whether the visitor wants more.
func (r *queryRun) visitByRequests() (more bool, _ error) {
	v := r.view
	if err := r.locateIn(v, r.source); err != nil {
		return false, err
	}
	r.unmigrated = v.unmigrated
	if s, ok := source.AsUpdate(r.source); ok {
		r.update = s
		r.yielded = map[string]bool{}
	}
	s := viewScan{view: v, from: r.source, visitor: r, related: r.related(r.source, v)}
	s.scanState = v.beginScan(r.expected)
	return s.run()
}

// visitChunk implements chunkVisitor.
func (r *queryRun) visitChunk(items []model.Item) (more bool, _ error) {
	r.startHold()
	return r.visitRows(items)
}

// startHold makes compaction wait while the caller's code runs.
func (r *queryRun) startHold() {
	runsCallerCode := r.expected == 0 || len(r.filters) > 0
	if runsCallerCode && r.hold == nil {
		r.hold = new(paging.Hold)
		source.StartHold(r.hold, r.source)
	}
}

func (r *queryRun) stopHold() {
	if r.hold != nil {
		r.hold.Stop()
	}
}

// getRows is source.GetLeading.
func (r *queryRun) getRows(storeKeys [][]byte) ([]model.Item, error) {
	s, ok := r.source.(*source.Snapshot)
	if ok && r.view.only != nil && len(storeKeys) == 1 {
		row, _, err := s.Get(storeKeys[0]) // A get costs half as much as a transaction of one.
		return []model.Item{row}, err
	}
	return source.GetLeading(r.source, storeKeys)
}

func (r *queryRun) wrote(storeKey []byte) bool {
	return r.view.memory == nil && source.Wrote(r.source, storeKey)
}

// visitRows calls visit with the rows for some of the selected keys. It stops if visit returns false or a read fails.
func (r *queryRun) visitRows(items []model.Item) (more bool, err error) {
	storeKeys := r.storeKeysOf(r.view, items)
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
		err = r.checkEncoding(items)
	}
	if err != nil {
		return 0, err
	}
	expired, err := r.table.rows.ExpiredAmong(r.source, rows)
	if err != nil {
		return 0, err
	}
	if more, err := r.visitFetched(items, storeKeys, rows, expired); !more {
		return 0, err
	}
	return len(rows), nil
}

// checkEncoding checks the rows of a query that has not read the catalog.
func (r *queryRun) checkEncoding(rows []model.Item) error {
	var newest model.Revision
	for i := range rows {
		newest = max(newest, rows[i].ModRevision)
	}
	return r.table.rows.CheckEncodingAt(r.source, newest)
}

// visitFetched visits rows, which belong to the first items. expired may be nil. A query by key needs no storeKeys.
func (r *queryRun) visitFetched(
	items []model.Item, storeKeys [][]byte, rows []model.Item, expired []bool,
) (more bool, _ error) {
	tx, isTx := r.source.(source.InTx)
	m := &r.match
	for i := range rows {
		if isTx && tx.Tx.Err() != nil { // The body of the loop may have failed it.
			return false, tx.Tx.Err()
		}
		if expired != nil && expired[i] {
			continue
		}
		m.Ahead = len(rows) - i
		m.position = items[i].Key[r.view.offset:]
		m.storeKey = items[i].Key
		if r.index != nil {
			m.storeKey = storeKeys[i]
		}
		if !r.visitRow(m, &rows[i]) {
			return false, nil
		}
	}
	return true, nil
}

// visitRow calls visit if a stored row, which may be missing, is a match. It reports whether to continue.
func (r *queryRun) visitRow(m *Match, row *model.Item) (more bool) {
	storeKey, data := m.storeKey, row.Value
	switch {
	case row.Key == nil && r.wrote(storeKey):
		return true
	case len(r.unmigrated) > 0 && r.unmigrated.Has(storeKey) && !r.wrote(storeKey):
		migrated := r.unmigrated[string(storeKey)]
		if migrated.Deleted {
			return true
		}
		data = migrated.Value
		m.Decoded = r.table.owed.DecodeMigrated(migrated)
	case row.Key == nil:
		m.Decoded = schema.Decoded{}
		m.Key, m.Err = r.table.schema.DecodeKey(storeKey)
	default:
		r.decode(&m.Decoded, row)
	}
	m.size = len(data)
	if r.index != nil && m.Err == nil && !r.checkEntry(m, data) {
		return true
	}
	if r.update.Tx != nil && m.Unknown {
		source.NoteUnknown(r.update.Tx, storeKey)
	}
	if len(r.filters) > 0 && !r.accepts(&m.Decoded) {
		return true
	}
	r.visited = true
	return r.visit(m)
}

// decode decodes a stored row into d, and into the run's memory.
func (r *queryRun) decode(d *schema.Decoded, row *model.Item) {
	t := r.table.schema
	*d = schema.Decoded{Revision: row.ModRevision}
	if d.Key, d.Err = t.DecodeKeyInto(r.row.key, row.Key); d.Err != nil {
		return
	}
	data := row.Value
	if t.CodecKeepsBytes && r.view.memory != nil { // A localRun reuses the memory.
		data = bytes.Clone(data)
	}
	r.row.key = d.Key
	r.reusesValue = r.reusesValue || t.Codec.KeepsNoAddress()
	if r.reusesValue {
		r.row.value = t.Recycle(r.row.value)
	} else {
		r.row.value = t.NewValue()
	}
	d.Value, d.Unknown, d.Err = t.DecodeValueInto(r.row.value, row.Key, data)
	if d.Unknown {
		*d = t.CheckRenamed(t.StateAt(r.source), *row, *d)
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
