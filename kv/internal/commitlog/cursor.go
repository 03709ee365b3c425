package commitlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/ledgerkv/ledgerkv/internal/api/backup/revisions"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// BatchBytes is the usual size of a cursor's batches.
const BatchBytes = 256 << 10

// Cursor reads the committed entries of a replica in order. It belongs to one goroutine. Between
// reads it holds no buffer, and no file that would keep its space after a trim.
type Cursor struct {
	reader reader
	log    committed
	// limit is about how many bytes a batch holds.
	limit int
	// termAt returns the term of an entry. expected is the entry before the first one to read, as the
	// client has seen it. Its term is 0 if that is unknown, or has been verified.
	termAt   func(node.Index) (node.Term, error)
	expected raft.EntryID
	// oldest is set until the first read, if that is to begin wherever the log does.
	oldest bool
	// hold is charged for each batch. It may be nil.
	hold *budget.Hold
}

// reader is a *ledger.Reader.
type reader interface {
	Index() node.Index
	Batch(limit node.Index, maxBytes int, recs []ledger.Record) ([]ledger.Record, error)
	Seek(index node.Index)
	Close() error
}

// committed is a *node.Group.
type committed interface {
	First() node.Index
	Applied() node.Index
	Record(index node.Index) (ledger.Record, error)
}

// Wait waits for the log to grow beyond end. It may return false after a while instead.
type Wait func(ctx context.Context, end model.Index) (grown bool, err error)

// NewCursor returns a cursor that reads about batchBytes at a time. from and term are as in
// model.FollowOptions. The entries are charged to hold, which may be nil.
func NewCursor(g *replica.Group, hold *budget.Hold, from model.Index, term uint64, batchBytes int) *Cursor {
	first := max(from, 1)
	return &Cursor{
		reader: g.Ledger().Reader(first), log: g, hold: hold, limit: batchBytes, oldest: from == 0,
		termAt: g.Ledger().TermAt, expected: raft.EntryID{Index: first - 1, Term: node.Term(term)},
	}
}

// CheckStart waits while the entry at from may have been trimmed before a restart.
//
// It also checks a reader that sends no term, as the first releases did. In a restored cluster
// it fails with model.ErrRestored if the entry before from is not committed, because the reader saw
// it in the lost log. It may wait for a leader. n is nil if the node is not known yet.
func CheckStart(ctx context.Context, n *instance.Node, g *replica.Group, from model.Index, term uint64) error {
	if err := g.WaitTrims(ctx, from); err != nil {
		return err
	}
	if term != 0 || from <= g.Applied()+1 || n == nil || n.Timeline() == 0 {
		return nil
	}
	if _, err := g.Barrier(ctx); err != nil || from <= g.Applied()+1 {
		return err
	}
	return revisions.Lost("from", fmt.Sprintf("entry %d", from-1))
}

// Term returns the term of the entry before the next one to read, or 0 if this replica lacks it.
func (c *Cursor) Term() uint64 {
	if before := c.reader.Index() - 1; before <= c.log.Applied() {
		if term, err := c.termAt(before); err == nil {
			return uint64(term)
		}
	}
	return 0
}

// verify fails with model.ErrRestored if the log up to end can't include the expected entry. A restored
// log continues in a higher term, so that shows even while it is shorter than the lost one.
func (c *Cursor) verify(end node.Index) error {
	if c.expected.Term == 0 || c.expected.Index == 0 {
		return nil
	}
	at := min(end, c.expected.Index)
	term, err := c.termAt(at)
	switch {
	case err != nil: // It was trimmed, which reading reports.
	case term > c.expected.Term, term < c.expected.Term && at == c.expected.Index:
		return &model.InvalidError{Field: "term", Err: model.ErrRestored, Problem: fmt.Sprintf(
			"entry %d of term %d was lost when the cluster was restored to an earlier state, or the log was dropped "+
				"and created again; discard what you have read, and start again", c.expected.Index, c.expected.Term)}
	case at == c.expected.Index:
		c.expected.Term = 0
	}
	return nil
}

// Next returns the next entries of any kind, and the last committed index that it saw. At the end
// of the log it calls wait, and returns no entries if that returns false. The bodies must not be
// modified, and are valid until the next call.
func (c *Cursor) Next(ctx context.Context, wait Wait) (records []model.Record, end model.Index, err error) {
	for {
		end = c.log.Applied()
		if err := c.verify(end); err != nil {
			return nil, end, err
		}
		records, err = budget.Load(ctx, c.hold, func() ([]model.Record, error) { return c.batch(end) })
		if removed, ok := errors.AsType[*ledger.CompactedError](err); ok && c.oldest {
			c.reader.Seek(removed.FirstIndex)
			continue
		}
		if !errors.Is(err, io.EOF) {
			c.oldest = false
			return records, end, translate(err)
		}
		if grown, err := wait(ctx, end); err != nil || !grown {
			return nil, end, err
		}
	}
}

// batch reads the next records up to end, or puts them back if c.hold has no memory for them.
func (c *Cursor) batch(end node.Index) ([]model.Record, error) {
	if next := c.reader.Index(); next < c.log.First() { // the reader may still see trimmed entries
		_, err := c.log.Record(next)
		return nil, err
	}
	read, err := c.reader.Batch(end, c.limit, nil)
	err = cmp.Or(c.reader.Close(), err)
	if err != nil {
		return nil, err
	}
	records, bytes := make([]model.Record, len(read)), 0
	for i := range read {
		records[i] = recordOf(&read[i])
		bytes += len(read[i].Body)
	}
	if !c.hold.Charge(len(records), bytes) {
		c.reader.Seek(records[0].Index)
		return nil, nil
	}
	if c.hold != nil && bytes < BatchBytes {
		copyBodies(records, bytes)
	}
	return records, nil
}

// copyBodies moves the bodies to a buffer of their total size, so that they don't keep a larger one
// alive than they were charged for.
func copyBodies(records []model.Record, bytes int) {
	buf := make([]byte, 0, bytes)
	for i := range records {
		from := len(buf)
		buf = append(buf, records[i].Body...)
		records[i].Body = buf[from:]
	}
}
