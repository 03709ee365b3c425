package mirror

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// feedBatches is how many batches are read ahead.
	feedBatches = 4
	// A wait polls after firstPoll, which is enough for the watch to deliver a mirrored change, and
	// then at doubling intervals up to maxPoll.
	firstPoll = 2 * time.Millisecond
	maxPoll   = 250 * time.Millisecond
	// pollTimeout limits one poll.
	pollTimeout = time.Second
)

// feed delivers the changes of a range without gaps. Batches may overlap.
//
// A watch reports revisions that changed only other keys about once a second, but a new watch
// reports its position as soon as it has caught up. So on request the feed polls: it opens a second
// watch for one batch. The first watch stays open, because an idle watch survives a compaction and a
// new one does not.
type feed struct {
	batches chan feedBatch
	// applied is the revision up to which the consumer has applied the batches.
	applied atomic.Uint64
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// feedBatch is a batch, or the error that ended the watch.
type feedBatch struct {
	model.WatchBatch
	err error
}

// openFeed watches the changes after a revision.
func (m *core) openFeed(after model.Revision) *feed {
	f := &feed{batches: make(chan feedBatch, feedBatches)}
	f.applied.Store(uint64(after))
	ctx, cancel := context.WithCancel(m.life)
	f.cancel = cancel
	opts := m.opts
	watch := model.WatchOptions{Prefix: opts.Prefix, From: opts.From, To: opts.To, Revision: after + 1, Progress: true}
	m.spawn(&f.running, func() {
		for batch, err := range m.db.Watch(ctx, watch) {
			if !f.send(ctx, feedBatch{batch, err}) || err != nil {
				return
			}
		}
		f.send(ctx, feedBatch{err: errors.New("the watch ended without an error")})
	})
	m.spawn(&f.running, func() {
		for {
			select {
			case <-m.polls:
				f.poll(ctx, m.db, watch)
			case <-ctx.Done():
				return
			}
		}
	})
	return f
}

// poll delivers the first batch of a new watch. It ignores errors: the main watch reports the same
// progress later.
func (f *feed) poll(ctx context.Context, db model.DB, watch model.WatchOptions) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	watch.Revision = model.Revision(f.applied.Load()) + 1
	for batch, err := range db.Watch(ctx, watch) {
		if err == nil {
			f.send(ctx, feedBatch{WatchBatch: batch})
		}
		return
	}
}

func (f *feed) send(ctx context.Context, batch feedBatch) bool {
	select {
	case f.batches <- batch:
		return true
	case <-ctx.Done():
		return false
	}
}

func (f *feed) close() {
	f.cancel()
	f.running.Wait()
}

// poller schedules the polls of one wait. The zero value is ready for use.
type poller struct {
	delay time.Duration
	timer <-chan time.Time
}

// due returns a channel that receives when it is time to call poll.
func (p *poller) due() <-chan time.Time {
	if p.timer == nil {
		p.delay = clock.Backoff{First: firstPoll, Max: maxPoll}.After(p.delay)
		p.timer = time.After(p.delay)
	}
	return p.timer
}

// poll requests a poll, unless a request is pending.
func (p *poller) poll(polls chan<- struct{}) {
	p.timer = nil
	select {
	case polls <- struct{}{}:
	default:
	}
}
