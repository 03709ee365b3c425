package txn

import (
	"bytes"
	"context"
	"errors"
	"hash/crc32"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/api/keylog"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/openbatch"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const nestingAdvice = "write through the enclosing Tx, or move the nested write to Tx.OnCommit"

// attemptContext is the result of Tx.Context in an Update.
type attemptContext struct {
	context.Context
	tx *Tx
}

type attemptKey struct{}

// Value returns the attempt for attemptKey and txscope.EnclosingKey while its function runs, and its batch for
// openbatch.Key.
func (c *attemptContext) Value(key any) any {
	if _, ok := key.(attemptKey); ok && !c.tx.done.Load() {
		return c.tx
	}
	if _, ok := key.(txscope.EnclosingKey); ok && !c.tx.done.Load() {
		return &c.tx.nesting
	}
	if _, ok := key.(openbatch.Key); ok && c.tx.batch.Load() != nil {
		return c.tx.batch.Load()
	}
	return c.Context.Value(key)
}

// parents are the innermost attempts that an Update is nested in. Each may be nil.
type parents struct{ onStack, inContext *Tx }

// parents finds the parents of an attempt whose function has returned.
func (tx *Tx) parents() parents {
	var p parents
	if outer := tx.scope.Enclosing(); outer != nil {
		p.onStack = (*Tx)(outer.Stepper.(*stepper))
	}
	p.inContext, _ = tx.ctx.Value(attemptKey{}).(*Tx)
	if p != (parents{}) && txscope.IsMaintenance(tx.ctx) {
		return parents{}
	}
	return p
}

// nesting is the part of an attempt that nested Updates use, from any goroutine.
type nesting struct {
	// lastRead begins the list of the entries that were read; see entry.previousRead.
	lastRead  atomic.Pointer[entry]
	hasWrites atomic.Bool

	mu     sync.Mutex
	writes []nestedWrite
}

// nestedWrite is an operation that a nested Update, or a call with Tx.Context, has committed.
type nestedWrite struct {
	db       model.DB
	revision model.Revision
	kind     model.OpKind
	keys     interval
	// checksum is that of a put's value.
	checksum uint32
}

func (n *nesting) add(writes []nestedWrite) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.writes = append(n.writes, writes...)
}

// NoteWrite implements txscope.Enclosing.
func (n *nesting) NoteWrite(db model.DB, revision model.Revision, op model.Op) {
	keys := interval{op.Key, successor(op.Key)}
	n.add([]nestedWrite{{db, revision, op.Kind, keys, crc32.ChecksumIEEE(op.Value)}})
}

func (n *nesting) committed() []nestedWrite {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.writes
}

// report passes committed writes to the parents.
func (p parents) report(writes []nestedWrite) {
	if p.onStack != nil {
		p.onStack.nesting.add(writes)
	}
	if p.inContext != nil && p.inContext != p.onStack {
		p.inContext.nesting.add(writes)
	}
}

// reportCommit tells the parents of a nested Update what it has written.
func (tx *Tx) reportCommit(ops []model.Op, revision model.Revision) {
	p := tx.parents()
	if p == (parents{}) {
		return
	}
	var writes []nestedWrite
	for _, op := range ops {
		if op.Kind.OnStreams() || tx.isMetadata(op.Key) {
			continue
		}
		keys := interval{op.Key, successor(op.Key)}
		if op.Kind == model.OpDeleteRange {
			keys = intervalOf(op.Range)
		}
		writes = append(writes, nestedWrite{tx.db, revision, op.Kind, keys, crc32.ChecksumIEEE(op.Value)})
	}
	p.report(writes)
}

// reportNested passes on the writes of the Updates in tx, which are nested in its parents too.
func (tx *Tx) reportNested() {
	if writes := tx.nesting.committed(); len(writes) > 0 {
		tx.parents().report(writes)
	}
}

func (tx *Tx) isMetadata(key []byte) bool {
	return slices.ContainsFunc(tx.scope.Metadata, func(k []byte) bool { return bytes.Equal(k, key) })
}

// refuseNested fails if the commit of tx is certain to make its parent conflict.
func (tx *Tx) refuseNested() error {
	parent, ok := tx.ctx.Value(attemptKey{}).(*Tx)
	if !ok || !parent.nesting.hasWrites.Load() || !sameDB(tx.db, parent.db) || parent != tx.parents().onStack {
		return nil
	}
	for e := parent.nesting.lastRead.Load(); e != nil; e = e.previousRead {
		if !tx.buffer.Wrote(e.key) || tx.isMetadata(e.key) {
			continue
		}
		if e.stored.ModRevision != 0 || !tx.buffer.deletes(e.key) {
			return keylog.Errorf("txn: a nested Update was refused, because it writes key %.200q, "+
				"which the enclosing Update has read; %s", e.key, nestingAdvice)
		}
	}
	return nil
}

// sameDB reports whether a and b are known to be the same store.
func sameDB(a, b model.DB) bool {
	return reflect.ValueOf(a).Comparable() && txscope.Identity(a) == txscope.Identity(b)
}

// nestedConflict returns an error if a nested Update has changed what a conflicting attempt has read.
// Another attempt would repeat the nested write, and conflict again. It also returns the revision
// of that write.
func (tx *Tx) nestedConflict() (model.Revision, error) {
	writes := tx.nesting.committed()
	if len(writes) == 0 {
		return 0, nil
	}
	reads := tx.reads()
	if outdated, err := tx.outdated(tx.ctx, reads); err == nil {
		reads = outdated
	}
	// The first put of a table reads all its rows as a range, and writes its catalog. A retry does neither.
	if slices.ContainsFunc(reads, func(r checkedRead) bool { return tx.isMetadata(r.from) }) {
		reads = slices.DeleteFunc(reads, func(r checkedRead) bool { return !bytes.Equal(r.to, successor(r.from)) })
	}
	for _, w := range writes {
		for _, r := range reads {
			keys := r.intersect(w.keys)
			if keys.empty() || w.revision <= tx.revision {
				continue
			}
			var changed bool
			var err error
			tx.unlocked(func() { changed, err = tx.changedBy(w, r) })
			if changed || (err != nil && sameDB(tx.db, w.db)) {
				return w.revision, keylog.Errorf("txn: the transaction conflicts with its own nested write on %v; "+
					"the nested write was committed, and the enclosing Update was not; %s", keys, nestingAdvice)
			}
		}
	}
	return 0, nil
}

// changedBy reports whether the store's history shows that w has changed the result of r. The write
// may have gone to another store, or have deleted nothing.
func (tx *Tx) changedBy(w nestedWrite, r checkedRead) (bool, error) {
	keys := r.intersect(w.keys)
	if w.kind == model.OpPut || w.kind == model.OpAdd {
		result, err := tx.db.GetWith(tx.ctx, keys.from, model.GetOptions{Revision: w.revision})
		if err != nil && !errors.Is(err, model.ErrNotFound) {
			return false, err
		}
		item := result.Item
		sameValue := w.kind == model.OpAdd || crc32.ChecksumIEEE(item.Value) == w.checksum
		return item.ModRevision == w.revision && sameValue && (!r.countOnly || item.Version == 1), nil
	}
	opts := model.RangeOptions{From: keys.from, To: keys.to, CountOnly: true, Revision: w.revision}
	after, err := tx.db.Range(tx.ctx, opts)
	if err != nil || w.revision == 1 {
		return false, err
	}
	opts.Revision--
	before, err := tx.db.Range(tx.ctx, opts)
	return before.Count > after.Count, err
}
