package pending

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/mirror"
)

// retryTime is the pause after an error of the store or the log.
const retryTime = 250 * time.Millisecond

// Message is a pending message with its record.
type Message struct {
	Header
	ID     int64
	Record []byte
	// Abandoned is set if the message is to be set aside, because its producer could not decide.
	Abandoned bool
	// Check is the number of a check, from 1. Unanswered checks repeat their number.
	Check int
}

// Options configure a Scheduler. All fields are required.
type Options struct {
	Store *kv.Store
	Log   *slog.Logger
	// MaxBytes bounds all messages. A quarter is for transactions, and the rest for timers.
	MaxBytes int64
	// CheckInterval is the time between two checks of a transaction. After the producer has answered
	// CheckMax of them without a decision, the transaction is abandoned.
	CheckInterval time.Duration
	CheckMax      int
	// Deliver appends messages to the commit log, and returns nil once they are as safe there as in
	// the store. After an error it is called again, so it must not fail because of one message.
	Deliver func(context.Context, []Message) error
	// Producer returns a function that sends a check to a producer of the group, or nil if none is
	// connected. That function may block until its context is done.
	Producer func(group string) func(context.Context, Message) error
}

// Counts describe the pending messages.
type Counts struct {
	// Committed are the transactions that are decided and not delivered yet.
	Timers, HalfMessages, Committed int
	// Bytes is what they count toward Options.MaxBytes.
	Bytes int64
	// SetAside is how many transactions this Scheduler has abandoned.
	SetAside int64
}

// Scheduler accepts, checks and delivers pending messages during one term of a master. It is safe
// for concurrent use, and also for an earlier master's Scheduler to be still running.
type Scheduler struct {
	opts Options
	// loaded is closed once the index has been read from the store.
	loaded chan struct{}
	// headers is set before loaded is closed.
	headers *mirror.Mirror[int64, Header]
	// wake is signaled when the earliest due message may have changed.
	wake     chan struct{}
	setAside atomic.Int64

	mu    sync.Mutex
	index *index
	// indexed is the snapshot of headers that index reflects.
	indexed *mirror.Snapshot[int64, Header]
	// checking are the producer groups for which a goroutine is sending checks.
	checking map[string]bool
}

// NewScheduler returns a Scheduler that does nothing until Run is called.
func NewScheduler(opts Options) *Scheduler {
	return &Scheduler{
		opts: opts, loaded: make(chan struct{}), wake: make(chan struct{}, 1),
		index: newIndex(opts.MaxBytes), checking: map[string]bool{},
	}
}

// Run works until ctx is done.
func (s *Scheduler) Run(ctx context.Context) {
	var loops sync.WaitGroup
	loops.Go(func() { s.runDelivery(ctx) })
	loops.Go(func() { s.runChecks(ctx) })
	if err := s.follow(ctx); err != nil && ctx.Err() == nil {
		s.opts.Log.Error("pending messages cannot be read", "err", err)
	}
	loops.Wait()
}

// Add stores a message and returns its ID. due is when to deliver a timer, or when to check a
// transaction first. The error wraps kv.ErrBusy if the topic or producer group would exceed its
// quota. After other errors the message may have been stored.
func (s *Scheduler) Add(ctx context.Context, h Header, due time.Time, record []byte) (int64, error) {
	if max(len(h.Topic), len(h.Group), len(h.Transaction)) > MaxName ||
		len(record) == 0 || len(record) > maxRecordBytes {
		return 0, fmt.Errorf("%w: a pending message has 1 to %d bytes, and its transaction ID at most %d",
			kv.ErrTooLarge, maxRecordBytes, MaxName)
	}
	h.state, h.due, h.size = scheduled, milliseconds(due), len(record)
	if h.Group != "" {
		h.state = half
	}
	select {
	case <-s.loaded:
	case <-ctx.Done():
		return 0, busyError("the master is still reading its pending messages")
	}
	// Clients return the ID as a position in the log. A random one is not reused after a promotion,
	// and one this large is never the position of another message.
	id := 1<<62 | rand.Int64N(1<<62)
	s.mu.Lock()
	err := s.index.reserve(id, h)
	s.mu.Unlock()
	if err != nil {
		return 0, err
	}
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.catchUp()
		s.index.unreserve(id)
	}()
	revision, err := write(ctx, s.opts.Store, id, h, record)
	if err != nil {
		return 0, err
	}
	// The reservation lasts until the index counts the message, which is stored even if this fails.
	_, _ = s.headers.Wait(ctx, revision)
	return id, nil
}

// Counts returns the current counts, which are zero until the store has been read.
func (s *Scheduler) Counts() Counts {
	s.mu.Lock()
	defer s.mu.Unlock()
	counts := s.index.counts
	counts.SetAside = s.setAside.Load()
	return counts
}

// Topics returns the topics that have pending messages. It waits until the store has been read.
func (s *Scheduler) Topics(ctx context.Context) (map[string]bool, error) {
	select {
	case <-s.loaded:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	topics := map[string]bool{}
	for _, e := range s.index.entries {
		topics[e.Topic] = true
	}
	return topics, nil
}

// follow builds the index and keeps it current, until ctx is done or the store has stopped.
func (s *Scheduler) follow(ctx context.Context) error {
	options := mirror.Options{Prefix: []byte(headerKeys), StaleAfter: time.Hour}
	s.headers = mirror.NewTyped(ctx, s.opts.Store, options, headerCodec)
	defer s.headers.Close()
	for update, err := range s.headers.Updates(ctx) {
		if err != nil {
			return err
		}
		s.mu.Lock()
		if s.indexed == nil {
			s.apply(update.Snapshot, update.Changes)
			close(s.loaded)
		}
		s.catchUp() // Add may have applied some of the changes
		s.mu.Unlock()
	}
	return nil
}

// catchUp brings the index up to date with the mirror. The caller holds mu.
func (s *Scheduler) catchUp() {
	now := s.headers.Peek()
	s.apply(now, now.ChangesSince(s.indexed))
}

// apply advances the index to a snapshot. The caller holds mu.
func (s *Scheduler) apply(to *mirror.Snapshot[int64, Header], changes []mirror.Change[int64, Header]) {
	earliest := s.index.due.first(math.MaxInt64)
	for _, c := range changes {
		switch {
		case c.New == nil:
			s.index.remove(c.Key)
		case c.New.Err != nil:
			s.opts.Log.Error("a pending message cannot be read, and stays in the store", "err", c.New.Err)
		default:
			s.index.put(c.Key, c.New.Value, c.New.ModRevision)
		}
	}
	s.indexed = to
	if s.index.due.first(math.MaxInt64) != earliest {
		s.signal()
	}
}

func (s *Scheduler) signal() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// retry calls do until it succeeds or ctx is done. It logs an error unless it repeats the last one.
func (s *Scheduler) retry(ctx context.Context, warning string, do func() error) {
	for reported := ""; ctx.Err() == nil; {
		err := do()
		if err == nil || ctx.Err() != nil {
			return
		}
		if err.Error() != reported {
			reported = err.Error()
			s.opts.Log.Warn(warning, "err", err)
		}
		select {
		case <-time.After(retryTime):
		case <-ctx.Done():
		}
	}
}
