package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/handle"
	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc/retry"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/lookup"
)

// remoteDB lets Client embed a txscope.Remote without exporting a field.
type remoteDB = txscope.Remote

// lifetime lets connections embed a txscope.Lifetime without exporting a field.
type lifetime = txscope.Lifetime

// Client is a connection to a cluster. It is safe for concurrent use.
type Client struct {
	//lint:ignore U1000 txscope finds the mark by its method.
	remoteDB
	*connections
	opts Options
	// implicit is the session in which Update commits.
	implicit *once.Implicit
	// storeID is the rpc.Target.ID of Options.Group.
	storeID atomic.Pointer[atomic.Uint64]
	// tables has the work that the tables of this client share.
	tables txscope.Memo
}

// connections is the part of a Client that all stores share.
type connections struct {
	*lifetime
	// ctx is canceled when the client is closed.
	ctx   context.Context
	stop  context.CancelFunc
	loops sync.WaitGroup
	// opened is when the client was opened. Its clock also counts while the machine is suspended.
	opened time.Duration
	// extendRetries is true if Options.RetryTimeout is unset. A call with a deadline is then
	// retried until that deadline, as long as some node responds.
	extendRetries bool
	// streamTimeout is how long a node may stay silent while the client follows its log.
	streamTimeout time.Duration
	// listed is closed by noteListed, when the first request for the members has ended.
	listed     chan struct{}
	noteListed func()
	// endLookups ends the client's use of lookup.System.
	endLookups func()
	// handles has the stores of DB.
	handles *handle.Registry
	stores  knownStores
	// node is nil unless the client is that of a kv.Host.
	node handle.Node

	mu sync.Mutex
	// endpoints are the configured endpoints, followed by the discovered ones. It is never empty.
	endpoints []*endpoint
	// configured is the number of configured endpoints. lastEvicted is the discovered endpoint that
	// was replaced last.
	configured, lastEvicted int
	// refreshed is when a node was last asked for the members in the background.
	refreshed time.Duration
	// probed is when the endpoints that calls skip were last probed. probes counts those times.
	probed time.Duration
	probes int
	// routes choose the endpoint for each attempt, by its number.
	routes retry.Routes
	closed bool
	// cluster is the name of the configured endpoints' cluster. Discovered endpoints must belong to it.
	cluster atomic.Pointer[string]
	// lineage is a welcome of the cluster to which the client is bound, or nil. binding is held to set it first.
	lineage atomic.Pointer[rpc.Welcome]
	binding chan struct{} // not a mutex, because waiting for one stops the clock of testing/synctest
	// login replaces Options.Token while a restore or an import needs that.
	login atomic.Pointer[session.Login]
	// lastHandshake is how long the latest connection took to open, in nanoseconds.
	lastHandshake atomic.Int64
}

// Open returns a client. The client connects on first use, so Open fails only for invalid options.
func Open(opts Options) (*Client, error) {
	if err := opts.validate(); err != nil {
		return nil, err
	}
	if err := opts.loadSecret(); err != nil {
		return nil, err
	}
	c := &Client{opts: opts.withDefaults()}
	c.connections = &connections{opened: clock.System().Now(), extendRetries: opts.RetryTimeout == 0}
	c.streamTimeout = max(streamTimeoutAttempts*c.opts.AttemptTimeout, minStreamTimeout)
	c.ctx, c.stop = context.WithCancel(context.Background())
	c.lifetime = txscope.NewLifetime(c.ctx, func() error { return ErrClosed })
	for _, address := range opts.Endpoints {
		c.addEndpoint(address)
	}
	c.configured = len(c.endpoints)
	c.listed = make(chan struct{})
	c.noteListed = sync.OnceFunc(func() { close(c.listed) })
	c.endLookups = lookup.System.Hold()
	c.binding = make(chan struct{}, 1)
	if opts.ClusterID != "" {
		c.lineage.Store(&rpc.Welcome{Lineage: []string{strings.ToLower(opts.ClusterID)}})
	}
	c.storeID.Store(new(atomic.Uint64))
	c.implicit = once.NewImplicit(c)
	c.handles = handle.NewRegistry(remotes{c}, nil)
	return c, nil
}

// Group returns the name of the store that the client uses: Options.Group, or "kv" if that option
// is empty.
func (c *Client) Group() string { return c.opts.Group }

// Close closes all connections. A running write that has already been sent fails with ErrUncertain.
// All other running calls fail with ErrClosed. Close first gives the commits of [Update] and the writes of
// [Client.DB] up to a second to finish.
func (c *Client) Close() error {
	ctx, cancel := context.WithTimeout(c.ctx, once.CloseTimeout)
	defer cancel()
	var sessions sync.WaitGroup
	sessions.Go(func() { c.handles.Close(ctx) })
	c.implicit.Close(ctx)
	sessions.Wait()
	c.handles.Disconnect(ctx, c.disconnect)
	return nil
}

func (c *Client) disconnect() {
	c.stop()
	c.mu.Lock()
	c.closed = true
	endpoints := c.endpoints
	c.mu.Unlock()
	for _, e := range endpoints {
		e.close()
	}
	c.loops.Wait()
	c.endLookups()
}

// request describes a call. All attempts of the call share it.
type request struct {
	retry.Request
	verb   rpc.Verb
	args   rpc.Message
	result rpc.Message
	// groupID is rpc.Target.ID. Default: Client.storeID for Options.Group.
	groupID *atomic.Uint64
	// waits is how long the node is asked to wait. It is added to Options.AttemptTimeout; see attempt.
	waits time.Duration
	// lengthy makes attempt wait as long as the node is alive and the call has time left.
	lengthy bool
}

func newRequest(group string, verb rpc.Verb, args, result rpc.Message) request {
	rules := retry.Request{Group: group, Writes: verb.Writes(), Repeatable: !verb.Writes()}
	return request{Request: rules, verb: verb, args: args, result: result}
}

// newRead returns a request that reads at a level.
func (c *Client) newRead(level ReadLevel, verb rpc.Verb, args, result rpc.Message) request {
	r := newRequest(c.opts.Group, verb, args, result)
	r.Writes, r.Repeatable = false, true
	r.PreferNearest = c.opts.ReadFrom == Any
	r.AnyReplica = r.PreferNearest || kvop.AllowsStale(level)
	return r
}

// do executes a request.
func (c *Client) do(ctx context.Context, r request) error {
	if session.Of(ctx).ID != 0 { // the session makes it safe to resend
		r.Repeatable = true
	}
	if r.groupID == nil && r.Group == c.opts.Group {
		r.groupID = c.storeID.Load()
	}
	s := span{caller: ctx, until: time.Now().Add(c.opts.RetryTimeout)}
	defer s.end()
	call := retry.Call{Request: r.Request}
	var around damageReport
	_, err := c.attempts(&s, &call, &around, r)
	return err
}

// attempts retries until an attempt is final. It returns false if it runs out of time or nodes first.
func (c *Client) attempts(s *span, call *retry.Call, around *damageReport, r request) (final bool, err error) {
	var last attemptErrors
	for {
		e := c.target(call)
		if e == nil {
			return false, around.damage
		}
		err := c.try(s, call, e, r)
		if first, slow := err.(*rpc.Unfinished); slow {
			return c.hedgeRead(s, call, around, e, first, r)
		}
		step, err := c.nextStep(call, e, err)
		if err == nil {
			return true, nil
		}
		if args, ok := r.args.(*rpc.TxnArgs); ok && r.Writes { // see turns.Take
			r.args = &rpc.TxnArgs{Txn: args.Txn}
		}
		if refusal := c.refused(); refusal != nil {
			return true, refusal
		}
		// An earlier error is more informative than the timeout.
		if last.err == nil || !s.over() {
			last.add(e, err)
		}
		// A node that responds is alive, and may be waiting for a leader, for example.
		if answer := new(rpc.Error); c.extendRetries && errors.As(err, &answer) {
			s.renew(c.opts.RetryTimeout)
		}
		switch step {
		case retry.Finish:
			return true, around.explain(wrapUncertain(call.Uncertain(), err))
		case retry.RetryElsewhere:
			if stopped := context.Cause(s.context()); stopped != nil {
				return false, around.explain(abandoned(stopped, last.all()))
			}
			around.add(s.context(), e, err)
		case retry.RetryAfterPause:
			if stopped := c.wait(s.context(), call); stopped != nil {
				return false, around.explain(wrapUncertain(call.Uncertain(), abandoned(stopped, last.all())))
			}
		}
	}
}

// attemptErrors are the errors of a call's attempts.
type attemptErrors struct {
	err error
	// answer is the last error that a node returned. It is more informative than a later failure to
	// connect.
	answer error
}

func (r *attemptErrors) add(e *endpoint, err error) {
	var answer *rpc.Error
	r.err = err
	if errors.As(err, new(*foreignError)) {
		r.answer = err
	} else if errors.As(err, &answer) {
		r.err = fmt.Errorf("%s: %w", e.address, err)
		r.answer = r.err
	}
}

// all returns the last error, together with the last error from a node if the two differ.
func (r *attemptErrors) all() error {
	if r.answer == nil || r.answer == r.err {
		return r.err
	}
	return fmt.Errorf("%w; before that: %w", r.err, r.answer)
}

// wrapUncertain wraps err in ErrUncertain if an earlier attempt may have been executed.
func wrapUncertain(doubt bool, err error) error {
	if !doubt || err == nil || errors.Is(err, ErrUncertain) {
		return err
	}
	return &uncertainError{earlier: "an earlier attempt was not answered", last: err}
}

// abandoned returns the error for a call that ends without a result. stopped is why it is not
// retried, and last is the error of its last attempt.
func abandoned(stopped, last error) error {
	switch {
	case errors.Is(stopped, ErrClosed):
		return ErrClosed
	case errors.Is(stopped, errRetryTimeout):
		return fmt.Errorf("%w: %w: the last reason was: %w", ErrUnavailable, stopped, last)
	}
	return fmt.Errorf("client: given up, nothing was done: %w: the last reason was: %w", stopped, last)
}

// errRetryTimeout ends a call after Options.RetryTimeout, when its context allows more time.
var errRetryTimeout = fmt.Errorf("Options.RetryTimeout has passed: %w", context.DeadlineExceeded)

// nextStep decides what to do after an attempt. If the attempt is final, it also returns the error for
// the caller.
func (c *Client) nextStep(call *retry.Call, e *endpoint, err error) (retry.Step, error) {
	answer, answered := errors.AsType[*rpc.Error](err)
	outcome := retry.Outcome{Status: retry.Unsent, Leader: retry.NoEndpoint, Canceled: errors.Is(err, context.Canceled)}
	switch {
	case err == nil:
		outcome.Status = retry.Served
	case answered:
		outcome.Status, outcome.Code = retry.Answered, answer.Code
		if answer.Code == rpc.CodeNotLeader {
			outcome.Leader, outcome.LeaderNamed = c.leaderOf(answer), answer.Leader != ""
		}
	case rpc.IsSent(err):
		outcome.Status = retry.Lost
	case !outcome.Canceled && e.isUnproven():
		c.probeUnproven()
	}
	outcome.LeaderHidden = outcome.Leader != retry.NoEndpoint && c.known()[outcome.Leader].isHidden()
	now := c.now()
	c.mu.Lock()
	if outcome.LeaderHidden {
		c.endpoints[outcome.Leader].probe() // A connection ends the forwarding.
	}
	step := call.After(&c.routes, e.number, outcome, now)
	if err == nil || answered {
		unreached := outcome.Leader == retry.NoEndpoint || c.endpoints[outcome.Leader].hasFailed()
		c.refreshMembers(e, now, outcome.Code == rpc.CodeNotLeader && unreached)
	}
	c.mu.Unlock()
	if step == retry.RetryAfterPause {
		c.probeSkipped(now)
	}
	switch {
	case err == nil:
		return step, nil
	case answered:
		return step, answerError(step, e, answer)
	case step == retry.Finish:
		return step, fmt.Errorf("%w: %s: %w", ErrUncertain, e.address, err)
	case errors.Is(err, ErrClosed) || c.ctx.Err() != nil:
		return retry.Finish, ErrClosed
	}
	if unsent, ok := errors.AsType[*rpc.CallError](err); ok && errors.Is(err, ErrWrongCluster) {
		return retry.Finish, unsent.Err
	}
	var refused *rpc.RefusedError
	if errors.As(err, &refused) && c.opts.Cluster != "" && refused.Cluster != c.opts.Cluster &&
		int(e.number) < c.configured {
		return retry.Finish, fmt.Errorf("%w: %w", ErrWrongCluster, err)
	}
	return step, fmt.Errorf("%s: %w", e.address, err)
}

// answerError converts a node's error. The result is a public error if the call can end with it.
func answerError(step retry.Step, e *endpoint, answer *rpc.Error) error {
	switch step {
	case retry.Finish:
		return publicError(answer)
	case retry.RetryElsewhere:
		return fmt.Errorf("%w (%s)", publicError(answer), e.address)
	}
	if answer.Address != "" {
		return fmt.Errorf("%w (the client must reach %s at %s)", answer, answer.Leader, answer.Address)
	}
	return answer
}

// globalRand is the global random source, which is safe for concurrent use.
type globalRand struct{}

// Int64N returns a number in [0, n).
func (globalRand) Int64N(n int64) int64 { return rand.Int64N(n) }

// wait pauses before a retry. It returns the reason to stop, if there is one.
func (c *Client) wait(ctx context.Context, call *retry.Call) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	timer := time.NewTimer(call.Pause(retry.Limits{MinPause: c.opts.MinPause, MaxPause: c.opts.MaxPause}, globalRand{}))
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-c.ctx.Done():
		return ErrClosed
	}
}
