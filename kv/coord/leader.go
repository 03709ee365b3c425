package coord

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/keylog"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/lockqueue"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/logging"
	"github.com/ledgerkv/ledgerkv/kv/internal/guard"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	defaultLeaderTTL = 5 * time.Second
	// maxLeaderTTL keeps the arithmetic on durations far from overflow.
	maxLeaderTTL = 24 * time.Hour
)

// ErrLeadershipLost means that the leadership has ended, or may have ended. When WhileLeader or
// kv.Store.WhileLeading cancels a leader's context for that reason, context.Cause of the context
// matches ErrLeadershipLost.
var ErrLeadershipLost = txscope.ErrLeadershipLost

// LeaderOptions configure WhileLeaderWith. Zero values mean the defaults.
type LeaderOptions struct {
	// TTL limits how long a leader keeps leading while it can't reach the store. After a leader
	// crashes, the next leader starts within about two TTLs. The default is 5 s, and the valid range
	// is 1 s to 24 h.
	TTL time.Duration
	// Value describes this candidate, for example by its address. Election.Leader and Election.Observe
	// return the leader's value.
	Value []byte
	// Logger logs failed campaigns and lost leaderships. Default: slog.Default().
	Logger *slog.Logger
}

// WhileLeader campaigns in the named election, and calls the callback "lead" each time that the
// caller is elected. Among all callers with that name on the same store, only one is the leader at
// a time. WhileLeader blocks until ctx ends or a permanent error occurs.
//
// The callback's context is canceled when the leadership is lost. It is also canceled when the
// store has not confirmed the leadership for the duration LeaderOptions.TTL. The callback must then
// return promptly. Normally, the next leader starts once the callback has returned. If the next
// leader can't confirm that the callback has returned, it first waits a little longer than the
// previous leader's TTL. By the end of that wait, the previous leader's context has been canceled.
// A paused process can resume after the next leader has started, so make sure that a former
// leader's writes are refused. For writes to this store, use [Fence]. For other resources, use the
// callback's fencing [Token], which is higher for each new leader.
//
// When the callback returns, WhileLeader resigns and campaigns again, after a pause of up to a
// second. When the callback panics, WhileLeader resigns and the panic continues. When ctx ends or
// an embedded store begins to close, WhileLeader cancels the callback's context and waits for the
// callback to return. WhileLeader then resigns, so that the next leader starts at once.
//
// WhileLeader returns the error of ctx, or a permanent error, such as an invalid argument, a closed
// or failed store, or missing access rights. WhileLeader logs other errors and retries. It opens
// its own sessions, even if store is a Session.
//
// If the candidates embed the store and need only one election, kv.Store.WhileLeading fails over much sooner.
func WhileLeader(ctx context.Context, store Store, name string, lead func(ctx context.Context, token Token)) error {
	return WhileLeaderWith(ctx, store, name, LeaderOptions{}, lead)
}

// WhileLeaderWith is WhileLeader with options.
func WhileLeaderWith(
	ctx context.Context, store Store, name string, opts LeaderOptions, lead func(ctx context.Context, token Token),
) error {
	c := &candidate{
		name: name, lead: lead, value: bytes.Clone(opts.Value),
		ttl: cmp.Or(opts.TTL, defaultLeaderTTL),
		log: cmp.Or(opts.Logger, slog.Default()).With("election", logging.Brief(name)),
	}
	c.store = guard.New(underlyingStore(store), c.log)
	err := c.validate()
	if embedded, ok := store.(closingStore); ok && err == nil {
		err = embedded.WhileOpen(ctx, c.run)
	} else if err == nil {
		err = c.run(ctx)
	}
	if ctx.Err() == nil && !errors.Is(err, once.ErrClosed) {
		c.log.Error("stopped campaigning", keylog.Err(err)) // A go statement discards the result.
	}
	return err
}

// Fence returns a comparison that is true while the caller is still the leader. ctx must be the
// context that WhileLeader or kv.Store.WhileLeading passed to its callback, or be derived from that
// context. A transaction that requires the comparison commits nothing after another leader has started:
//
//	tx.Require(coord.Fence(ctx))
//
// If ctx comes from neither call, the comparison is always false.
func Fence(ctx context.Context) model.Compare {
	if fence := txscope.Fence(ctx); fence != nil {
		return fence()
	}
	return model.Version([]byte("coord.Fence needs a context from WhileLeader")).Less(0)
}

// closingStore is a Store that announces its shutdown, as *kv.Store does.
type closingStore interface {
	WhileOpen(ctx context.Context, do func(context.Context) error) error
}

// candidate is the state of one call of WhileLeader.
type candidate struct {
	store Store
	name  string
	value []byte
	ttl   time.Duration
	log   *slog.Logger
	lead  func(context.Context, Token)
	// lastMarker is the value of the marker that this candidate wrote last.
	lastMarker []byte
}

func (c *candidate) validate() error {
	var problems []error
	invalid := func(field, format string, args ...any) {
		problems = append(problems, &model.InvalidError{Field: field, Problem: fmt.Sprintf(format, args...)})
	}
	if longest := kvlimit.MaxKeyBytes - len(lockqueue.Named("").Key(1, 1)); c.name == "" || len(c.name) > longest {
		invalid("name", "expected 1 to %d bytes, found %d", longest, len(c.name))
	}
	if c.ttl < kvlimit.MinLeaseTTL || c.ttl > maxLeaderTTL {
		invalid("ttl", "expected %v to %v, found %v", kvlimit.MinLeaseTTL, maxLeaderTTL, c.ttl)
	}
	if c.lead == nil {
		invalid("lead", "expected a function, found nil")
	}
	return errors.Join(problems...)
}

// run campaigns repeatedly.
func (c *candidate) run(ctx context.Context) error {
	for attempt := 0; ; attempt++ {
		began := clock.System().Now()
		err := c.campaign(ctx)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case fault.IsPermanent(err), errors.Is(err, model.ErrTooLarge):
			return err
		case err != nil:
			c.log.Warn("campaigning again", keylog.Err(err))
		}
		if clock.System().Now()-began > c.ttl {
			attempt = 0
		}
		if err := once.Pause(ctx, attempt); err != nil {
			return err
		}
	}
}

// campaign waits for its turn in a new session, and leads once.
func (c *candidate) campaign(ctx context.Context) error {
	// A term confirms its place with reads, so it does not rely on the session's end.
	s, err := NewSession(session.Fenced(ctx), c.store, SessionOptions{TTL: c.ttl})
	if err != nil {
		return err
	}
	t := &term{candidate: c, queue: newQueue(s, c.name)}
	defer t.resign(ctx)
	err = whileKeepingUp(ctx, c.store, t.awaitTurn)
	if _, deleted := errors.AsType[*model.InvalidError](err); deleted && errors.Is(err, model.ErrSessionEnded) {
		// If the whole prefix was deleted, no marker shows that the leader may still be running.
		_ = clock.Sleep(ctx, stopTime(c.ttl))
	}
	if err != nil {
		return err
	}
	return t.serve(ctx)
}
