package topics

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

const (
	// batchBytes is how much of the log is read at a time; batchEntries bounds how long queries wait
	// for a batch to be indexed.
	batchBytes   = 128 << 10
	batchEntries = 256
	// retryPause is how long the follower waits after an error.
	retryPause = 100 * time.Millisecond
	// A file is due when memory holds maxMessages messages or maxKeys keys.
	maxMessages = 1 << 19
	maxKeys     = 1 << 20
)

// follower reads the log. All of it belongs to the goroutine of followLog.
type follower struct {
	reader  *ledger.Reader
	loan    ledger.Loan
	records []ledger.Record
	parsed  []Message
	// unloaded are files that can't be loaded yet, as the log before them has to be indexed first.
	unloaded []fileName
	// begun is set once indexing has started. base is the entry before the log's first one at that
	// time.
	begun bool
	base  raft.EntryID
}

// followLog indexes the log as it grows, until the index is closed.
func (x *Index) followLog() {
	for {
		more, err := x.follow()
		if err == nil && !more {
			err = x.awaitGrowth()
		}
		if x.ctx.Err() != nil {
			return
		}
		if errors.Is(err, ErrClosed) { // the log is closed, so waiting callers would block forever
			x.cancel()
			return
		}
		if x.parseErr != nil {
			return
		}
		x.report(&x.followErr, err, "topic index: indexing is paused and will be retried")
		if err != nil {
			_ = clock.Sleep(x.ctx, retryPause)
		}
	}
}

// awaitGrowth waits until there is more to index, or a file has to be rebuilt.
func (x *Index) awaitGrowth() error {
	ctx, cancel := context.WithCancel(x.ctx)
	defer cancel()
	x.mu.Lock()
	x.interrupt = cancel
	damaged := x.damaged != nil
	x.mu.Unlock()
	if damaged {
		return nil
	}
	err := x.log.WaitApplied(ctx, x.follower.reader.Index())
	if ctx.Err() != nil {
		return x.ctx.Err()
	}
	return err
}

// report records a problem, or its absence, for Status. It logs when the problem begins or ends.
func (x *Index) report(problem *error, err error, what string) {
	x.mu.RLock()
	before := *problem
	x.mu.RUnlock()
	if err == nil && before == nil {
		return
	}
	x.mu.Lock()
	*problem = err
	x.mu.Unlock()
	switch {
	case before == nil:
		x.opts.Logger.Warn(what, "dir", x.opts.Dir, "err", err)
	case err == nil:
		x.opts.Logger.Info("topic index: resumed", "dir", x.opts.Dir)
	}
}

// Turn does one piece of indexing or file maintenance, and reports whether more work may be
// pending. Call it only if Options.Manual is set, and from one goroutine at a time.
func (x *Index) Turn() (more bool, err error) {
	if more, err = x.follow(); err != nil || more {
		return more, err
	}
	return false, x.maintainFiles()
}

// follow indexes some of the log.
func (x *Index) follow() (more bool, err error) {
	if x.parseErr != nil {
		return false, x.parseErr
	}
	f := &x.follower
	if !f.begun || x.isDamaged() {
		return true, x.restart()
	}
	limit := x.log.Applied()
	if len(f.unloaded) > 0 {
		before := f.unloaded[0].first - 1
		if f.reader.Index() > before {
			return true, x.loadFound()
		}
		limit = min(limit, before)
	}
	if err := x.storeIfFull(2); err != nil { // memory is bounded
		return false, err
	}
	defer f.loan.Return()
	f.records, err = f.reader.BorrowBatch(&f.loan, limit, batchBytes, f.records[:0])
	var compacted *ledger.CompactedError
	switch {
	case errors.As(err, &compacted):
		return true, x.restart() // the log was trimmed or replaced past the end of the index
	case err == io.EOF:
		return false, nil
	case err != nil:
		return false, err
	}
	for records := f.records; len(records) > 0; {
		n := min(len(records), batchEntries)
		parsed, err := x.parse(records[:n])
		if len(parsed) > 0 {
			x.indexRecords(records[:len(parsed)], parsed)
		}
		if err != nil {
			return false, x.stop(records[len(parsed)].ID, err)
		}
		records = records[n:]
	}
	if x.isFull(1) {
		x.wakeStorer()
	}
	return true, nil
}

// stop ends the indexing before an entry on which Parse has panicked, and fails the calls that wait.
func (x *Index) stop(entry raft.EntryID, panicked error) error {
	x.parseErr = fmt.Errorf("topics: indexing has stopped at entry %v; fix Options.Parse: %w", entry, panicked)
	x.mu.Lock()
	x.followErr = x.parseErr
	x.mu.Unlock()
	x.opts.Logger.Error("topic index: indexing has stopped", "dir", x.opts.Dir, "err", x.parseErr)
	close(x.stopped)
	return x.parseErr
}

// isFull reports whether memory holds n times the amount at which a file is due.
func (x *Index) isFull(n int) bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.messages >= n*maxMessages || len(x.keys) >= n*maxKeys ||
		uint64(x.tip.End-x.stored.End) >= uint64(n)*x.opts.FileBytes
}

// indexRecords adds the messages of records to the index, and wakes the callers that wait for them.
func (x *Index) indexRecords(records []ledger.Record, parsed []Message) {
	var refused error
	x.mu.Lock()
	for i := range records {
		if m := &parsed[i]; m.Topic != nil {
			if err := x.add(m, &records[i]); err != nil {
				if x.leftOut++; x.leftOut == 1 {
					refused = err
				}
			}
		}
	}
	last := &records[len(records)-1]
	x.tip = ledger.Tip{ID: last.ID, End: last.End(), Checksum: last.Checksum, Time: last.Time}
	if x.progress != nil {
		close(x.progress)
		x.progress = nil
	}
	x.mu.Unlock()
	if refused != nil {
		x.opts.Logger.Warn("topic index: a message is skipped; Status counts further ones",
			"dir", x.opts.Dir, "err", refused)
	}
}

// parse calls Options.Parse for each record. Topic is nil for a record that holds no message. If Parse panics,
// the result ends before that record.
func (x *Index) parse(records []ledger.Record) (parsed []Message, err error) {
	f := &x.follower
	for len(f.parsed) < len(records) {
		f.parsed = append(f.parsed, Message{})
	}
	fault.Catch(&err, func() error {
		for i := range records {
			m := &f.parsed[i]
			*m = Message{Keys: m.Keys[:0]}
			if records[i].Kind != raft.KindData || !x.opts.Parse(records[i].Body, m) {
				m.Topic = nil
			} else if m.Topic == nil {
				m.Topic = []byte{}
			}
			parsed = f.parsed[:i+1]
		}
		return nil
	})
	return parsed, err
}

// add indexes a message. REQUIRES: the mutex.
func (x *Index) add(m *Message, r *ledger.Record) error {
	if len(m.Topic) == 0 || len(m.Topic) > math.MaxUint8 || m.Queue < 0 || m.Offset < 0 || m.Offset == math.MaxInt64 {
		return fmt.Errorf("entry %v: a topic of %d bytes, queue %d, offset %d; "+
			"expected 1 to 255 bytes and no negative number",
			r.ID, len(m.Topic), m.Queue, m.Offset)
	}
	q := x.queues[Queue{string(m.Topic), m.Queue}]
	if q == nil {
		q = &queue{id: Queue{string(m.Topic), m.Queue}}
		x.queues[q.id] = q
	}
	if m.Offset < q.next {
		return fmt.Errorf("entry %v: offset %d of queue %d of topic %q; expected %d or more",
			r.ID, m.Offset, m.Queue, m.Topic, q.next)
	}
	at := row{
		offset: m.Offset, position: r.Position + raft.RecordHeaderSize, time: r.Time,
		length: uint32(len(r.Body)), checksum: r.Checksum,
	}
	q.rows = append(q.rows, at)
	q.next = m.Offset + 1
	x.messages++
	for _, k := range m.Keys {
		x.keys = append(x.keys, keyRow{
			hash: hashKey(m.Topic, k), position: at.position, offset: m.Offset, queue: m.Queue,
		})
	}
	if w := x.waiting[q.id]; w != nil {
		close(w.grown)
		delete(x.waiting, q.id)
	}
	return nil
}
