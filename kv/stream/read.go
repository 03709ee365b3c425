package stream

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/openbatch"
	"github.com/ledgerkv/ledgerkv/internal/base/outcome"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// pageBytes is half of a log entry, so that a batch still commits if the handler appends as much
	// as it has read.
	pageBytes = 2 << 20
	// The first read waits for firstWait, after which an idle consumer clears an obsolete error. Later
	// reads wait for idleWait.
	firstWait = time.Second
	idleWait  = 24 * time.Hour
)

// GapError reports that the next message of a consumer no longer exists. It wraps
// model.ErrStreamDeleted if Deleted is set, and model.ErrCompacted otherwise.
type GapError struct {
	Stream string
	// The missing messages have the offsets [From, To). They were removed, for example by
	// retention, before the consumer handled them.
	From, To uint64
	// Deleted means that the stream was deleted while the consumer was at offset From. In that case
	// the field To equals From, because the number of lost messages is unknown. If [Options.OnGap]
	// accepts the gap, the consumer continues at offset 0 once the stream is created again.
	Deleted bool

	// end is the position after the gap.
	end position
}

// Error describes the gap.
func (e *GapError) Error() string {
	if e.Deleted {
		return fmt.Sprintf("stream: %q was deleted while the consumer was at offset %d; reset the consumer to continue",
			e.Stream, e.From)
	}
	return fmt.Sprintf("stream: retention has removed the unhandled offsets %d to %d of %q; "+
		"reset the consumer to offset %d or later to continue", e.From, e.To-1, e.Stream, e.To)
}

// Unwrap returns model.ErrStreamDeleted or model.ErrCompacted.
func (e *GapError) Unwrap() error {
	if e.Deleted {
		return model.ErrStreamDeleted
	}
	return model.ErrCompacted
}

// page is consecutive messages of one generation of a stream. It is empty if none arrived in time.
type page struct {
	generation uint64
	messages   []Message
	// revision is that of the store when the page was read.
	revision model.Revision
}

// readAhead yields the pages from the consumer's position on, and reads the next one while the caller
// handles the last. It ends with an error, which is errMoved if someone else changes the record, or
// when ctx ends.
func (in *instance) readAhead(ctx context.Context) iter.Seq2[page, error] {
	from := in.record.position
	seen := in.seen
	return func(yield func(page, error) bool) {
		var reader sync.WaitGroup
		defer reader.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		pages := make(chan page)
		var failure error // Written before pages is closed.
		reader.Go(func() {
			defer close(pages)
			limit := max(in.opts.MaxBatch, defaultBatch)
			at := from
			traced := in.origin.Trace(ctx)
			for wait := firstWait; ; wait = idleWait {
				var p page
				if p, failure = readPage(traced, in.db, in.id.stream, at, seen, limit, wait); failure != nil {
					return
				}
				at, seen = position{p.generation, at.Offset + uint64(len(p.messages))}, max(seen, p.revision)
				select {
				case pages <- p:
				case <-ctx.Done():
					return
				}
			}
		})
		for {
			select {
			case p, ok := <-pages:
				if !ok && failure != nil {
					yield(page{}, failure)
				}
				if !ok || !yield(p, nil) {
					return
				}
			case <-in.changed:
				if model.Revision(in.changedAt.Load()) > in.recordAt {
					yield(page{}, errMoved)
					return
				}
			}
		}
	}
}

// readPage reads the messages at a position. It fails with a *GapError if they are gone.
func readPage(
	ctx context.Context, db model.DB, stream string, at position, seen model.Revision, limit int, wait time.Duration,
) (page, error) {
	p, err := db.ReadStream(outcome.Patient(openbatch.Unrelated(ctx)), stream, model.StreamReadOptions{
		Offset: at.Offset, Generation: at.Generation, Seen: seen, Limit: limit, MaxBytes: pageBytes, Wait: wait,
	})
	if !errors.Is(err, model.ErrCompacted) && !errors.Is(err, model.ErrStreamDeleted) {
		return page{p.Info.Generation, p.Messages, p.Revision}, err
	}
	info, infoErr := streamInfo(ctx, db, stream)
	if gap := findGap(at, info); infoErr == nil && gap != nil {
		return page{}, gap
	}
	return page{}, errors.Join(err, infoErr)
}

// findGap returns the gap at a position, or nil.
func findGap(at position, info model.StreamInfo) *GapError {
	switch {
	case at.Generation != 0 && at.Generation != info.Generation:
		return &GapError{Stream: info.Name, From: at.Offset, To: at.Offset, Deleted: true}
	case at.Offset < info.First:
		return &GapError{Stream: info.Name, From: at.Offset, To: info.First, end: position{info.Generation, info.First}}
	}
	return nil
}

// streamInfo describes a stream. A missing one is empty and has generation 0.
func streamInfo(ctx context.Context, db model.DB, stream string) (model.StreamInfo, error) {
	info, err := db.Stream(stream).Info(ctx)
	if errors.Is(err, model.ErrNoStream) {
		return model.StreamInfo{Name: stream}, nil
	}
	return info, err
}
