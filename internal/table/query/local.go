package query

import (
	"bytes"
	"errors"
	"math"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/table/rows"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// maxRowsPerCall limits the rows that one call of the store reads for the entries of an index.
const maxRowsPerCall = 1024

// localRun makes the reads of a queryRun from a replica in this process. One call of the store checks the plan, and
// reads a batch: a page of stored keys, their rows, and the rows' deadlines. A longer result takes further calls at the
// same revision.
type localRun struct {
	localState
	// The rest is memory that the next run reuses.
	loan                    txscope.Loan
	stamps                  stampReader
	stored, rows, deadlines source.Copies
	longKeys, rowKeys       []byte
	storeKeys               [][]byte
	only                    [1][]byte
	bounds                  boundMemory
	row                     rowMemory
}

// localState is the part of a localRun that is zero when it begins.
type localState struct {
	run  queryRun
	view view
	// checksStamp makes a call read the stamp, for so many expected migrations. It then reads a batch only if that is
	// the stamp of plan.
	checksStamp bool
	migrations  int
	plan        *plan
	// at is the position before a call, and next that after it. A call may be repeated, so it changes only next.
	at, next position
	batch    batch
}

// position is how far a localRun has read.
type position struct {
	scanState
	// entries are those of an index whose rows have not been read.
	entries []model.Item
	// ended is set if no stored key is left.
	ended bool
}

// batch has the arguments of queryRun.visitFetched, which are valid until the next call of the store.
type batch struct {
	items, rows []model.Item
	storeKeys   [][]byte
	// deadlines is nil if no row has a lease.
	deadlines []time.Time
}

var idleRuns = sync.Pool{New: func() any { return new(localRun) }}

// release ends the use of the run and of all its matches.
func (l *localRun) release() {
	if l.run.reusesValue {
		l.row = rowMemory{l.run.row.key, l.run.table.schema.Recycle(l.run.row.value)}
	}
	l.localState = localState{}
	l.bounds.used = 0
	l.stored.Reset()
	l.rows.Reset()
	l.deadlines.Reset()
	if cap(l.longKeys)+cap(l.rowKeys) <= source.PageBytes { // Otherwise an idle run would keep much memory.
		idleRuns.Put(l)
	}
}

// visitAll visits the selected rows, and reports whether the visitor wants more.
func (l *localRun) visitAll() (more bool, _ error) {
	if err := l.open(); err != nil {
		return false, err
	}
	for {
		if more, err := l.visitBatch(); !more {
			return false, err
		}
		if l.at.ended && len(l.at.entries) == 0 {
			return true, nil
		}
		err := l.call()
		_, isSnapshot := l.run.source.(*source.Snapshot)
		switch {
		case err == txscope.ErrNoView: // For example, a handle has lost its replica.
			return l.continueByRequests()
		case errors.Is(err, model.ErrCompacted) && isSnapshot && len(l.at.entries) > 0:
			return l.continueByRequests() // They need the revision only for rows that have changed since.
		case err != nil:
			return false, err
		}
	}
}

// open sets the view. If there is a plan that still holds, it also reads the first batch.
func (l *localRun) open() error {
	r := &l.run
	l.migrations = len(r.table.owed.ExpectedAt(r.source))
	if r.index == nil && l.migrations == 0 { // Such a query doesn't read the catalog.
		return l.locate()
	}
	q, err := r.resolved()
	if err != nil {
		return err
	}
	l.plan = r.table.plans.At(r.source).of(r.index)
	if l.plan != nil {
		l.view.memory = &l.bounds
		q.selectStored(&l.view, l.plan.layout, true)
		l.begin()
	}
	found, err := l.readStamp()
	switch {
	case err == txscope.ErrNoView:
		return l.locate()
	case err != nil:
		return err
	case l.plan != nil && found == l.plan.stamp:
		return nil
	}
	if err := l.locate(); err != nil {
		return err
	}
	if !r.mayPlan(r.source, found) {
		return nil
	}
	// Those were several calls, between which the source may have restarted, or the replica got another machine.
	if again, err := l.readStamp(); err == nil && again == found {
		r.table.plans.At(r.source).remember(&plan{r.index, found, l.view.layout})
	}
	return nil
}

// locate sets the view without a plan.
func (l *localRun) locate() error {
	l.plan = nil
	l.view = view{memory: &l.bounds}
	err := l.run.locateIn(&l.view, l.run.source)
	if err == nil {
		l.begin()
	}
	return err
}

// begin moves to the start of the view.
func (l *localRun) begin() {
	l.run.unmigrated = l.view.unmigrated
	l.at = position{scanState: l.view.beginScan(l.run.expected)}
	l.at.converter.Memory = &l.longKeys
}

// readStamp makes a call with checksStamp.
func (l *localRun) readStamp() (stamp, error) {
	l.checksStamp = true
	err := l.call()
	l.checksStamp = false
	return l.stamps.stamp, err
}

// call makes one call of the store.
func (l *localRun) call() error {
	l.at.advance()
	l.loan = txscope.Loan{Borrower: l, Key: l.view.only}
	if l.checksStamp {
		l.loan.FewKeys = l.migrations == 0 && (l.plan == nil || l.view.only != nil)
	}
	if l.view.only == nil && len(l.at.entries) == 0 && (l.plan != nil || !l.checksStamp) {
		l.loan.Range = l.at.left
	}
	if err := source.Lend(l.run.source, &l.loan); err != nil {
		l.batch = batch{}
		return err
	}
	l.at = l.next
	return nil
}

// ReadView implements txscope.Borrower.
func (l *localRun) ReadView(v txscope.View) error {
	l.next = l.at
	l.batch = batch{}
	if l.checksStamp {
		if err := l.stamps.read(v, l.run.table.schema, l.migrations); err != nil {
			return err
		}
		if l.plan == nil || l.stamps.stamp != l.plan.stamp {
			return nil
		}
	}
	if len(l.next.entries) == 0 {
		if err := l.readStored(v); err != nil {
			return err
		}
	}
	if err := l.readRows(v); err != nil {
		return err
	}
	return l.readDeadlines(v)
}

// readStored reads the next page of stored keys into next.entries.
func (l *localRun) readStored(v txscope.View) (err error) {
	if l.view.only != nil {
		l.only[0] = l.view.only
		err = l.stored.ReadKeys(v, l.only[:], source.PageBytes)
	} else {
		err = l.stored.ReadRange(v, &l.loan)
	}
	if err != nil {
		return err
	}
	if stored := l.stored.Items; len(stored) > 0 && stored[0].Key != nil {
		l.next.entries = l.next.take(&l.view, stored)
	}
	l.next.ended = !l.loan.Result.More
	if l.next.ended {
		l.next.entries = append(l.next.entries, l.next.rest(&l.view)...)
	}
	return nil
}

// readRows moves the first of next.entries into the batch, along with their rows.
func (l *localRun) readRows(v txscope.View) error {
	entries := l.next.entries
	if l.run.index == nil || len(entries) == 0 {
		l.batch = batch{items: entries, rows: entries}
		l.next.entries = nil
		return nil
	}
	count := min(len(entries), max(source.ChunkItems, min(l.run.expected, maxRowsPerCall)))
	l.storeKeys = l.run.appendStoreKeys(l.storeKeys[:0], &l.rowKeys, &l.view, entries[:count])
	if err := l.rows.ReadKeys(v, l.storeKeys, source.PageBytes); err != nil {
		return err
	}
	count = len(l.rows.Items)
	l.batch = batch{items: entries[:count], rows: l.rows.Items, storeKeys: l.storeKeys[:count]}
	l.loan.Keys = l.batch.storeKeys
	l.next.entries = entries[count:]
	return nil
}

func (l *localRun) readDeadlines(v txscope.View) (err error) {
	if !rows.AnyLeased(l.batch.rows) {
		return nil
	}
	l.batch.deadlines, err = l.run.table.rows.DeadlinesOf(l.batch.rows, func(keys [][]byte) ([]model.Item, error) {
		err := l.deadlines.ReadKeys(v, keys, math.MaxInt)
		return l.deadlines.Items, err
	})
	return err
}

// visitBatch visits the rows of the last call. The view is closed by now, so the program's code may run.
func (l *localRun) visitBatch() (more bool, _ error) {
	r, b := &l.run, &l.batch
	if len(b.rows) == 0 {
		return true, nil
	}
	r.startHold()
	if r.index == nil {
		if err := r.checkEncoding(b.rows); err != nil {
			return false, err
		}
	}
	var expired []bool
	if b.deadlines != nil {
		expired = rows.HavePassed(b.deadlines, r.source.Now())
	}
	return r.visitFetched(b.items, b.storeKeys, b.rows, expired)
}

// continueByRequests visits the rows that are left.
func (l *localRun) continueByRequests() (more bool, _ error) {
	s := viewScan{view: &l.view, from: l.run.source, visitor: &l.run, scanState: l.at.scanState}
	s.related = l.run.related(s.from, s.view)
	// A request may keep its arguments.
	s.left.From = bytes.Clone(s.left.From)
	s.left.To = bytes.Clone(s.left.To)
	l.view.only = bytes.Clone(l.view.only)
	if more, err := s.visit(l.at.entries); !more || l.at.ended {
		return more, err
	}
	return s.run()
}

// boundMemory is for the bounds of a view. If it is nil, they are allocated.
type boundMemory struct {
	bytes [512]byte
	used  int
}

// take returns an empty slice with a capacity of n.
func (m *boundMemory) take(n int) []byte {
	if m == nil || n > len(m.bytes)-m.used {
		return make([]byte, 0, n)
	}
	start := m.used
	m.used += n
	return m.bytes[start:start:m.used]
}
