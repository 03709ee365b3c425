package kv

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// handoverWait is how long a handover waits for the function of WhileLeading, from its cancellation.
const handoverWait = 2 * time.Second

var errLeadingKeyChanged = errors.New("the key " + consumerkeys.Leading + " was deleted or overwritten")

// WhileLeading calls lead each time that this replica becomes the store's Raft leader. Call it on every replica of a
// service of which only one process may be active. It blocks until ctx ends, the store closes or the replica stops.
//
// lead starts once this replica has applied every earlier write, so even [Local] reads see them. Its token is a
// coord.Token that is higher for each start, also after a restore. Each start writes one key, and nothing is written
// otherwise. The store prefers leaders that are in this call, and does not move their leadership for balance. A
// learner waits until it is a voter.
//
// lead must return promptly once its context is canceled. context.Cause then matches ErrClosed if the store closes, and
// coord.ErrLeadershipLost if the leadership ends in another way. A planned handover, such as [Store.Transfer],
// [Host.Drain], [Host.Close] or the leader's removal, cancels lead and waits up to two seconds for it. The store takes
// writes meanwhile. If the handover fails, lead is called again. A leader that is cut off is canceled after the
// LeaderTimeout, 0.5 s by default, and a paused process only after it resumes. The next function may have started by
// then. So require coord.Fence(ctx) in each transaction, and send the token to other resources.
//
// If lead returns on its own, another replica that is in this call takes over. Without one, lead is called again after
// up to a second. If lead panics, another replica takes over and the panic continues. A second call on the same replica
// waits until the first has returned.
//
// WhileLeading returns after lead has, with ctx's error, ErrClosed, an *InvalidError if lead is nil, or a *FailedError,
// as when the store was dropped, replaced or moved to other nodes. It logs other errors and retries.
func (s *Store) WhileLeading(ctx context.Context, lead func(ctx context.Context, token Revision)) error {
	log := slog.Default()
	if s.recorder != nil {
		log = s.recorder.log
	}
	c := &leadingCall{store: s, lead: lead, log: log.With("group", s.group.Name())}
	err := s.WhileOpen(ctx, c.run)
	if ctx.Err() == nil && !errors.Is(err, ErrClosed) {
		c.log.Error("WhileLeading has stopped", "err", err) // A go statement discards the result.
	}
	return err
}

// leadingCall is one call of WhileLeading.
type leadingCall struct {
	store     *Store
	lead      func(context.Context, Revision)
	log       *slog.Logger
	volunteer *replica.Volunteer
}

// run calls the function in each tenure.
func (c *leadingCall) run(ctx context.Context) (err error) {
	if c.lead == nil {
		return &InvalidError{Field: "lead", Problem: "expected a function, found nil"}
	}
	if c.volunteer, err = c.store.group.Volunteer(ctx); err != nil {
		return err
	}
	defer c.volunteer.Close()
	for attempt := 0; ; attempt++ {
		tenure, err := c.volunteer.AwaitTenure(ctx)
		if err != nil {
			return err
		}
		began := time.Now()
		if err := c.serve(ctx, tenure); err != nil && ctx.Err() == nil {
			c.log.Warn("the function of WhileLeading was canceled, or could not start", "err", err)
		}
		if time.Since(began) > once.MaxPause {
			attempt = 0
		}
		if err := once.Pause(ctx, attempt); err != nil {
			return err
		}
	}
}

// serve calls the function once, and releases the tenure. It returns the error that has kept the function from
// starting, or has canceled it.
func (c *leadingCall) serve(ctx context.Context, tenure *replica.Tenure) error {
	defer tenure.Release()
	var watchers sync.WaitGroup
	defer watchers.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	lose := func(reason error) { cancel(fmt.Errorf("%w: %w", txscope.ErrLeadershipLost, reason)) }
	watchers.Go(func() { lose(tenure.AwaitEnd(ctx)) })

	token, err := c.writeKey(ctx)
	if err != nil {
		return err
	}
	if ctx.Err() != nil || !tenure.Leads() {
		return nil
	}
	watchers.Go(func() { lose(c.awaitKeyChange(ctx, token)) })
	returned := make(chan struct{})
	defer close(returned)
	watchers.Go(func() { c.limitHandoverWait(ctx, tenure, returned) })

	var over atomic.Bool
	defer over.Store(true)
	fence := func() model.Compare {
		written := model.ModRevision([]byte(consumerkeys.Leading))
		// A restore brings the key back with an earlier token, which must not revive the fence of a former leader.
		if over.Load() || !tenure.Leads() {
			return written.Less(0)
		}
		return written.Equals(token)
	}
	c.lead(txscope.WithFence(ctx, fence), token)
	if ctx.Err() == nil {
		c.volunteer.Withdraw()
	}
	return context.Cause(ctx)
}

// writeKey fences the previous function, and returns the next token. Every earlier write is applied here afterwards.
func (c *leadingCall) writeKey(ctx context.Context) (Revision, error) {
	// The write is never forwarded, or a deposed replica could fence the function of the real leader.
	here := replica.AppendOptions{Forward: false}
	receipt, err := c.store.group.Append(ctx, here, kvmachine.AppendPut(nil, []byte(consumerkeys.Leading), nil))
	if err != nil {
		return 0, err
	}
	if refusal, ok := receipt.Result.Data.(error); ok {
		return 0, refusal
	}
	return Revision(receipt.Result.Value), nil
}

// awaitKeyChange blocks until the fence of a token has become false, or can't be checked. It returns the reason.
func (c *leadingCall) awaitKeyChange(ctx context.Context, token Revision) error {
	key := []byte(consumerkeys.Leading)
	for {
		read, err := c.store.GetWith(ctx, key, GetOptions{Level: Local})
		if err != nil && !errors.Is(err, ErrNotFound) {
			return err
		}
		if read.Item.ModRevision != token {
			return errLeadingKeyChanged
		}
		next := WatchOptions{From: key, To: []byte(consumerkeys.Leading + "\x00"), Revision: read.Revision + 1}
		for _, err := range c.store.Watch(ctx, next) {
			if err != nil && !errors.Is(err, ErrCompacted) {
				return err
			}
			break // The read decides.
		}
	}
}

// limitHandoverWait lets other replicas take over if the function has not returned in time after its cancellation.
func (c *leadingCall) limitHandoverWait(ctx context.Context, tenure *replica.Tenure, returned <-chan struct{}) {
	<-ctx.Done()
	select {
	case <-returned:
	case <-time.After(handoverWait):
		c.log.Warn("the function of WhileLeading was canceled and has not returned; another replica may start",
			"waited", handoverWait)
		c.volunteer.Withdraw()
		tenure.Release()
	}
}
