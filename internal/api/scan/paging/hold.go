package paging

import (
	"bytes"
	"context"
	"encoding/binary"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/outcome"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// MaxHold is how long automatic compaction waits for a reader.
	MaxHold = time.Hour
	// renewInterval is short, because a replica that takes over a client's reads learns of a hold only by its renewal.
	renewInterval = time.Second
	// A renewal reads the empty range from renewalFrom and the revision to renewalTo. So it passes through a program's
	// wrappers of a DB, and needs no right on a key.
	renewalFrom, renewalTo = "hold/", "\x00"
)

// Hold delays the automatic compaction of a revision, however long its reader pauses between two reads. The zero value
// is ready for use. It is not safe for concurrent use.
type Hold struct {
	// Delay postpones the first renewal.
	Delay time.Duration

	timer    *time.Timer
	renewing sync.WaitGroup

	mu      sync.Mutex
	stopped bool
	cancel  context.CancelFunc
}

// Start holds a revision until Stop is called or ctx ends. Only the first call has an effect. A hold that ends within
// a second sends no request. store must be safe for concurrent use.
func (h *Hold) Start(ctx context.Context, store Store, revision model.Revision) {
	if h.timer != nil || revision == 0 {
		return
	}
	h.timer = time.AfterFunc(h.Delay+renewInterval, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if !h.stopped {
			ctx, cancel := context.WithTimeout(ctx, MaxHold)
			h.cancel = cancel
			h.renewing.Go(func() { renew(ctx, store, revision) })
		}
	})
}

// Stop ends the renewals, and waits for one that is in flight.
func (h *Hold) Stop() {
	if h.timer == nil || h.timer.Stop() {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.stopped = true
	if h.cancel != nil {
		h.cancel()
	}
	h.renewing.Wait()
}

// renew reports no error, since the reader's next read does that if it matters.
func renew(ctx context.Context, store Store, revision model.Revision) {
	// A port's request, such as a page of the console, has a memory budget that only one goroutine may use. It runs
	// no code of the program, so it doesn't pause between its reads.
	if ctx.Value(outcome.PortKey{}) != nil {
		return
	}
	from := binary.BigEndian.AppendUint64([]byte(renewalFrom), uint64(revision))
	opts := model.RangeOptions{From: from, To: []byte(renewalTo), Level: model.AtLeastRevision(revision)}
	for ctx.Err() == nil {
		var err error
		fault.Catch(&err, func() error {
			_, err := store.Range(ctx, opts)
			return err
		})
		if fault.IsPermanent(err) {
			return
		}
		_ = clock.Sleep(ctx, renewInterval)
	}
}

// Renewed returns the revision whose hold a range renews, or 0 for any other range.
func Renewed(opts *model.RangeOptions) model.Revision {
	revision, found := bytes.CutPrefix(opts.From, []byte(renewalFrom))
	if !found || len(revision) != 8 || string(opts.To) != renewalTo {
		return 0
	}
	return model.Revision(binary.BigEndian.Uint64(revision))
}
