package table

import (
	"bytes"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// run calls visit for each match until it returns false. expected is the number of matches that visit
// will take, or 0 if that is unknown. The value of the match at which visit stops stays valid.
func (q *selection) run(from source, expected int, visit func(match) bool) error {
	visited, err := q.runOnce(from, expected, visit)
	if !visited && restartAfter(from, err) {
		_, err = q.runOnce(from, expected, visit)
	}
	return err
}

// runOnce also reports whether it has called visit.
func (q *selection) runOnce(from source, expected int, visit func(match) bool) (visited bool, _ error) {
	reads := openReads(from)
	defer reads.release()
	r := reads.newRun()
	v := r.view
	*r = queryRun{selection: q, source: from, view: v, visit: visit, expected: expected}
	if err := q.locateIn(v, from); err != nil {
		return false, err
	}
	r.late = v.late
	if s, ok := asUpdate(from); ok {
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
		more = visit(match{decoded: v.unreadable[i]})
	}
	return r.visited, err
}

// queryRun is one run of a query.
type queryRun struct {
	*selection
	source source
	view   *view
	scan   viewScan
	// visit and expected are the arguments of run. visited is set once visit has been called.
	visit    func(match) bool
	expected int
	visited  bool
	// late is nil in a run that compares the stored entries with the stored rows.
	late lateRows
	// In a transaction that can write, update is the source, and yielded has the keys of the rows that an
	// index query has yielded.
	update  inTx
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
		startHold(r.hold, r.source)
	}
	return r.visitRows(items)
}

func (r *queryRun) stopHold() {
	if r.hold != nil {
		r.hold.Stop()
	}
}

// getRows is getLeading. The items are valid until its next call.
func (r *queryRun) getRows(storeKeys [][]byte) ([]model.Item, error) {
	s, ok := r.source.(*snapshot)
	if ok && r.view.reads == nil && r.view.only != nil && len(storeKeys) == 1 {
		row, _, err := s.get(storeKeys[0]) // A get costs half as much as a transaction of one.
		return []model.Item{row}, err
	}
	return r.view.reads.getLeading(r.source, storeKeys)
}

func (r *queryRun) wrote(storeKey []byte) bool {
	return r.view.reads == nil && wrote(r.source, storeKey)
}

// visitRows calls visit with the rows for some of the selected keys. It stops if visit returns false or a read fails.
func (r *queryRun) visitRows(items []model.Item) (more bool, err error) {
	var storeKeys [][]byte
	if l := r.view.reads; l != nil {
		storeKeys = r.appendStoreKeys(l.storeKeys[:0], &l.rowKeys, r.view, items)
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
		err = r.table.checkEncodingAt(r.source, newest)
	}
	if err != nil {
		return 0, err
	}
	expired, err := r.table.expiredAmong(r.source, rows)
	if err != nil {
		return 0, err
	}
	tx, isTx := r.source.(inTx)
	for i := range rows {
		if isTx && tx.tx.Err() != nil { // The body of the loop may have failed it.
			return 0, tx.tx.Err()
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
	m := match{position: position, storeKey: storeKey}
	switch {
	case len(r.late) > 0 && r.late.has(storeKey) && !r.wrote(storeKey):
		late := r.late[string(storeKey)]
		if late.deleted {
			return true
		}
		*row = late.Item
		m.decoded = r.table.decodeLate(late)
	case row.Key == nil:
		m.key, m.err = r.table.decodeKey(storeKey)
	default:
		r.decode(&m.decoded, row)
	}
	m.size = len(row.Value)
	if r.index != nil && m.err == nil && !r.checkEntry(&m, row.Value) {
		return true
	}
	if r.update.tx != nil && m.unknown {
		noteUnknown(r.update.tx, storeKey)
	}
	if len(r.filters) > 0 && !r.accepts(m.decoded) {
		return true
	}
	r.visited = true
	return r.visit(m)
}

// decode decodes a stored row into d, which is zero.
func (r *queryRun) decode(d *decoded, row *model.Item) {
	t := r.table
	if r.view.reads != nil && t.codecKeepsBytes {
		row.Value = bytes.Clone(row.Value)
	}
	r.lastValue = t.recycle(r.lastValue)
	t.decodeInto(d, r.lastValue, row)
	if d.unknown {
		*d = t.checkRenamed(t.stateAt(r.source), *row, *d)
	}
}

// checkEntry compares a row with the value of the entry that led to it, and reports whether to yield
// the row. They differ if the transaction has changed the row, if the index function has changed, or if
// the row was written as a raw key.
func (r *queryRun) checkEntry(m *match, data []byte) bool {
	storeKey := m.storeKey
	value, _ := r.index.keys.Split(m.position[len(lowest):])
	var current []string
	agrees := false
	if m.value != nil {
		row := r.table.codec.ForIndexes(data, m.value)
		agrees = r.index.hasValue != nil && r.index.hasValue(row, value)
		if !agrees {
			current, _ = r.index.values(row) // An error leaves no values.
		}
	}
	selected := func(value string) bool {
		prefix := string(r.view.From[:r.view.offset]) + lowest
		return r.view.contains(join(prefix+value, r.table.rowKey(storeKey)))
	}
	switch {
	case agrees, slices.ContainsFunc(current, func(v string) bool { return v == string(value) }):
		m.err = r.view.duplicates[string(value)]
	case !r.wrote(storeKey):
		m.decoded = decoded{key: m.key, err: r.table.mismatchError(r.index, storeKey)}
	case r.yielded[string(storeKey)] || !slices.ContainsFunc(current, selected):
		return false
	}
	if r.yielded != nil {
		r.yielded[string(storeKey)] = true
	}
	return true
}
