package streamread

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/backup/revisions"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/internal/store/streamindex"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
)

const (
	// maxPageHeaders ends a page, because a decoded header takes more memory than its size says.
	maxPageHeaders = 1 << 16
	headerBytes    = 32
	// entryBytes is the approximate gap between two messages in consecutive entries.
	entryBytes = 128
)

// Hold is a *budget.Hold, which may be nil, or a *budget.Shared.
type Hold interface {
	// Charge reserves memory, and reports whether it could.
	Charge(items, bytes int) bool
	// FromDisk limits the number of concurrent reads.
	FromDisk(read func() error) error
}

// Page reads a page from the replica's current state, and ignores opts.Level and opts.Wait. A missing
// stream has an empty page with generation 0. The page is charged to hold; if that
// fails, the result is empty, as budget.Read expects.
//
// It fails with *model.OffsetError, model.ErrStreamDeleted, model.ErrRestored, node.ErrStateLost while
// the replica lacks the log, *ledger.CorruptionError, streamindex.ErrDamaged, or because the replica
// has stopped.
func Page(
	r kvmachine.Replica, log streamindex.Log, hold Hold, name string, opts model.StreamReadOptions,
) (model.StreamPage, error) {
	return new(Buffer).page(r, log, hold, name, opts)
}

// Buffer is memory that one goroutine reuses for its pages. The zero value is ready for use.
type Buffer struct {
	rows     []streamindex.Row
	messages []model.Message
	// If inPlace is set, the messages are slices of log, and encoded lists them.
	inPlace bool
	log     []byte
	encoded [][]byte
}

// Page is like the function Page, but the messages are valid only until the next call.
func (b *Buffer) Page(
	r kvmachine.Replica, log streamindex.Log, hold Hold, name string, opts model.StreamReadOptions,
) (model.StreamPage, error) {
	b.inPlace = true
	return b.page(r, log, hold, name, opts)
}

func (b *Buffer) page(
	r kvmachine.Replica, log streamindex.Log, hold Hold, name string, opts model.StreamReadOptions,
) (model.StreamPage, error) {
	return withView(r, name, opts.Seen, func(view kvmachine.StreamView) (model.StreamPage, error) {
		return b.read(&view, log, hold, name, opts)
	})
}

// withView calls read with the current view of a stream, and again if retention, a deletion or a move
// has overtaken it.
func withView[T any](
	r kvmachine.Replica, name string, seen model.Revision, read func(kvmachine.StreamView) (T, error),
) (T, error) {
	var none T
	var missing error
	var missed kvmachine.StreamView
	for {
		if err := r.Serving(); err != nil {
			return none, err
		}
		view, err := kvmachine.Read(r, func(m *kvmachine.Machine) (kvmachine.StreamView, error) {
			view, err := kvmachine.Stream(m, name)
			if err == nil && kvmachine.Gaps(m).Has(seen) { // after the view, so that they are no older
				err = revisions.Lost("seen", fmt.Sprintf("revision %d, at which stream %q was read,", seen, name))
			}
			return view, err
		})
		if err != nil {
			return none, err
		}
		if missing != nil && view.Info.Generation == missed.Info.Generation && view.Info.First == missed.Info.First &&
			view.Moves == missed.Moves {
			// A snapshot has replaced the log, and is about to replace the machine. The cause is not
			// wrapped, because it would read as a compaction.
			return none, fmt.Errorf("%w: stream %q: %v", node.ErrStateLost, name, missing)
		}
		result, err := read(view)
		if _, trimmed := errors.AsType[*ledger.CompactedError](err); !trimmed && !errors.Is(err, ledger.ErrMismatch) {
			return result, err
		}
		missing = err
		missed = view
	}
}

// read reads a page of one view.
func (b *Buffer) read(
	view *kvmachine.StreamView, log streamindex.Log, hold Hold, name string, opts model.StreamReadOptions,
) (model.StreamPage, error) {
	info := view.Info
	info.Name = name
	if opts.Generation != 0 && opts.Generation != info.Generation {
		return model.StreamPage{}, fmt.Errorf("kv: stream %q, generation %d: %w",
			name, opts.Generation, model.ErrStreamDeleted)
	}
	if opts.Offset < info.First && !opts.SkipRemoved && opts.Time.IsZero() {
		return model.StreamPage{}, &model.OffsetError{Stream: name, Asked: opts.Offset, First: info.First}
	}
	page := model.StreamPage{
		Next: max(opts.Offset, info.Next), Info: info, Applied: view.Applied, Revision: view.Revision,
	}
	target := streamindex.Target{Offset: max(opts.Offset, info.First), Time: nanoseconds(opts.Time)}
	if target.Offset >= info.Next {
		return page, nil
	}
	err := hold.FromDisk(func() (err error) {
		target.Offset, err = skipEarlier(view.Index, log, target.Offset, opts.Time)
		if err != nil || target.Offset == info.Next {
			return err
		}
		first, bytes, err := b.locate(view.Index, log, target, opts)
		if err != nil || len(b.rows) == 0 || !hold.Charge(len(b.rows), bytes) {
			return err
		}
		if err := b.load(log, bytes); err != nil {
			return err
		}
		page.Messages, err = b.decode(hold, name, first)
		page.Next = first + uint64(len(page.Messages))
		return err
	})
	if err != nil {
		return model.StreamPage{}, fmt.Errorf("kv: reading stream %q from offset %d: %w", name, target.Offset, err)
	}
	return page, nil
}

// nanoseconds converts t to a streamindex.Target's time. Time.UnixNano is undefined for distant times.
func nanoseconds(t time.Time) int64 {
	switch {
	case t.Unix() < 0:
		return 0
	case t.After(time.Unix(0, math.MaxInt64)):
		return math.MaxInt64
	}
	return t.UnixNano()
}

// locate sets the rows of a page. It returns the offset of the first, and the size of their messages.
func (b *Buffer) locate(
	index streamindex.Stream, log streamindex.Log, target streamindex.Target, opts model.StreamReadOptions,
) (first uint64, bytes int, err error) {
	limit := min(cmp.Or(opts.Limit, kvlimit.MaxPageMessages), kvlimit.MaxPageMessages)
	room := min(cmp.Or(opts.MaxBytes, kvlimit.DefaultPageBytes), kvlimit.MaxPageBytes)
	b.rows = b.rows[:0]
	err = index.Walk(log, target, func(f streamindex.Found) bool {
		size := int(f.Length) + kvlimit.ItemOverheadBytes
		if len(b.rows) == 0 {
			first = f.Before.Offset
			b.rows = slices.Grow(b.rows, int(min(uint64(min(limit, room/size+1)), index.Next()-first)))
		} else if size > room {
			return false
		}
		b.rows, bytes, room = append(b.rows, f.Row), bytes+int(f.Length), room-size
		return len(b.rows) < limit
	})
	return first, bytes, err
}

// load reads the messages of the rows, whose total size is bytes. With inPlace, it reads only those
// that fit.
func (b *Buffer) load(log streamindex.Log, bytes int) (err error) {
	if !b.inPlace {
		b.encoded, err = streamindex.Messages(log, b.rows)
		return err
	}
	b.log = slices.Grow(b.log, bytes+len(b.rows)*entryBytes)
	b.encoded, err = streamindex.Fill(log, b.log[:cap(b.log)], b.rows, b.encoded[:0])
	return err
}

// decode returns the messages that were loaded, which begin at the offset first.
func (b *Buffer) decode(hold Hold, name string, first uint64) ([]model.Message, error) {
	b.messages = slices.Grow(b.messages[:0], len(b.encoded))
	headers := 0
	for i := 0; i < len(b.encoded) && headers < maxPageHeaders; i++ {
		m, err := kvmachine.DecodeMessage(b.encoded[i])
		if err != nil {
			return nil, fmt.Errorf("%w: offset %d: %w", streamindex.ErrDamaged, first+uint64(i), err)
		}
		m.Stream, m.Offset = name, first+uint64(i)
		m.Revision, m.Time = model.Revision(b.rows[i].Revision), time.Unix(0, b.rows[i].Time)
		b.messages, headers = append(b.messages, m), headers+len(m.Headers)
	}
	if !hold.Charge(0, headers*headerBytes) {
		return nil, nil
	}
	return b.messages, nil
}
