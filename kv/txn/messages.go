package txn

import (
	"bytes"
	"errors"
	"iter"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/openbatch"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Messages yields the messages of a stream from offset on, as of the transaction's revision. The messages that the
// transaction has appended before the loop follow, with the offsets that they will get and no Revision or Time. A
// missing stream has no messages. The iteration ends after Messages yields an error, such as a *model.OffsetError if
// retention has removed the message at offset.
//
// If the loop reaches the end of the stored messages, Update retries the transaction when another writer appends to
// the stream before the commit. Retention and the deletion of a stream take effect at once, whatever the revision.
func (tx *Tx) Messages(stream string, offset uint64) iter.Seq2[model.Message, error] {
	return func(yield func(model.Message, error) bool) {
		tx, guard := tx.lock()
		defer guard.Unlock()
		err := tx.readable(model.ValidateStream(stream))
		if err == nil {
			err = tx.scanStream(stream, offset, func(m model.Message) bool {
				return guard.Yield(func() bool { return yield(m, nil) })
			})
		}
		if err != nil {
			guard.Yield(func() bool { return yield(model.Message{}, err) })
		}
	}
}

func (tx *Tx) scanStream(stream string, offset uint64, yield func(model.Message) bool) error {
	tx.scans++
	defer func() { tx.scans-- }()
	appends := tx.appends
	opts := model.StreamReadOptions{Offset: offset, Limit: firstPage}
	if tx.steps != nil {
		// An early commit may store the buffered appends at any time. Begin before them, to find the revision's end.
		opts.Offset -= min(offset, countAppends(appends, stream))
		opts.SkipRemoved = opts.Offset < offset
	}
	for first := true; ; first = false {
		page, err := tx.readStream(stream, opts)
		if err == nil && opts.SkipRemoved && page.Info.First > offset { // The store has to report that as an error.
			opts.Offset = offset
			opts.SkipRemoved = false
			page, err = tx.readStream(stream, opts)
		}
		if err != nil {
			return err
		}
		if first {
			tx.trackStream(model.StreamGeneration(stream).Equals(page.Info.Generation))
			tx.trackStream(kvop.StreamSeen(stream, tx.revision))
		}
		end := page.Info.Next
		for _, m := range page.Messages {
			if m.Revision > tx.revision {
				end = m.Offset
				break
			}
			if m.Offset >= offset && !yield(m) {
				return nil
			}
		}
		if page.Next >= end {
			tx.trackStream(model.NextOffset(stream).Equals(end))
			yieldAppended(appends, stream, end, offset, yield)
			return nil
		}
		opts.Offset = page.Next
		opts.SkipRemoved = page.Next < offset
		opts.Generation = page.Info.Generation
		opts.Limit = min(4*opts.Limit, kvlimit.MaxPageMessages)
	}
}

// readStream reads a page that is at least as new as the transaction's revision.
func (tx *Tx) readStream(stream string, opts model.StreamReadOptions) (model.StreamPage, error) {
	if tx.Err() == nil && !tx.pinned {
		tx.pinByReading()
	}
	if err := tx.Err(); err != nil {
		return model.StreamPage{}, err
	}
	opts.Level = tx.level()
	opts.Seen = tx.revision
	var page model.StreamPage
	var err error
	tx.unlocked(func() { page, err = tx.db.ReadStream(openbatch.Unrelated(tx.ctx), stream, opts) })
	_, removed := errors.AsType[*model.OffsetError](err)
	switch {
	case tx.err != nil: // Another call has failed meanwhile.
		return model.StreamPage{}, tx.err
	case errors.Is(err, model.ErrNoStream):
		return model.StreamPage{}, nil
	case removed: // Unlike a compacted revision, a retry would meet it again.
		tx.err = err
		return page, err
	case errors.Is(err, model.ErrStreamDeleted), errors.Is(err, model.ErrRestored):
		// The messages of this revision are gone, as after a compaction. A retry reads those of a newer one.
		tx.err = err
		tx.compacted = true
		return page, err
	}
	return page, tx.observe(tx.revision, err)
}

// trackStream adds a comparison to those that the commit checks.
func (tx *Tx) trackStream(unchanged model.Compare) {
	if !tx.tracking() {
		tx.readUntracked = true
		return
	}
	tx.streamReads = append(tx.streamReads, unchanged)
	tx.charge(1, 0)
}

func countAppends(appends []model.Op, stream string) (n uint64) {
	for i := range appends {
		if appends[i].Stream == stream {
			n++
		}
	}
	return n
}

// yieldAppended yields the appends to a stream that ends at next, from an offset on.
func yieldAppended(appends []model.Op, stream string, next, from uint64, yield func(model.Message) bool) {
	for _, op := range appends {
		if op.Stream != stream {
			continue
		}
		m := model.Message{Stream: stream, Offset: next,
			Key: bytes.Clone(op.Key), Headers: slices.Clone(op.Headers), Body: bytes.Clone(op.Value)}
		next++
		if m.Offset >= from && !yield(m) {
			return
		}
	}
}
