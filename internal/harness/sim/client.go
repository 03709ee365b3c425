package sim

import (
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc/retry"
	"github.com/ledgerkv/ledgerkv/internal/harness/sim/check"
	"github.com/ledgerkv/ledgerkv/internal/store/errcode"
	"github.com/ledgerkv/ledgerkv/raft"
)

// client is a simulated client that runs one operation at a time. Like package client, it retries
// by the rules of internal/api/rpc/retry.
type client struct {
	world  *World
	number int
	random *rand.Rand
	// serial makes values unique.
	serial int
	// stopped is set once the client starts no more operations.
	stopped bool
	// nearby is set if the client reads from the nearest replica (client.Any).
	nearby bool

	stage stage
	op    operation
	// began is when the operation started. attempt counts the attempts of all operations, so that
	// replies to old attempts can be ignored.
	began   time.Duration
	attempt int
	call    retry.Call
	// routes chooses among endpoints, which holds host numbers; at is the current endpoint.
	routes    retry.Routes
	endpoints []int
	at        retry.Endpoint
	target    *host
	wait      wait
	reply     reply
	// timeouts holds the timeouts of the attempt that started at asked. heard is the time of the
	// node's last sign of life; there are no more once the connection is lost.
	timeouts     rpc.Timeouts
	asked, heard time.Duration
	lost         bool
	// barriers are the network faults between the client and each host.
	barriers map[int]barrier
	seen     memory
	owner    owner
}

// barrier counts the faults between a client and a node.
type barrier struct {
	// cut counts faults that drop requests, and held those that drop only the replies.
	cut, held int
}

// memory is what a client has seen so far. It builds its next operations from that.
type memory struct {
	// revisions holds the revision of each key, for swaps. revision and applied are the newest seen
	// in the store, and index is the newest seen in the log.
	revisions         map[string]uint64
	revision, applied uint64
	index             raft.Index
}

// stage is the state of a client's current operation.
type stage uint8

const (
	resting   stage = iota // until the next operation
	pausing                // until the next attempt
	asking                 // the request is on its way
	waiting                // the node works on it
	answering              // the answer is on its way
)

// reply is what a node answers.
type reply struct {
	result check.Result
	err    error
}

const (
	// attemptTimeout bounds how long a node may be silent, and retryTimeout all attempts together,
	// in virtual time. minPause and maxPause bound the backoff between attempts.
	attemptTimeout = 2 * time.Second
	retryTimeout   = 10 * time.Second
	minPause       = 10 * time.Millisecond
	maxPause       = 500 * time.Millisecond
)

// The ways in which a request can fail without a reply from the node.
var (
	errUnreachable = errors.New("the node can't be reached; nothing was sent")
	errBroken      = errors.New("the connection broke after the request was sent")
	errTimeout     = errors.New("there was no answer in time")
	errSlow        = errors.New("the node lives and takes long")
	errNowhere     = errors.New("what is asked for is damaged everywhere")
)

func newClient(w *World, number int) *client {
	c := &client{
		world:    w,
		number:   number,
		random:   rand.New(rand.NewPCG(w.Plan.Seed, uint64(1000+number))),
		barriers: map[int]barrier{},
		seen:     memory{revisions: map[string]uint64{}},
	}
	c.nearby = c.random.IntN(2) == 0
	for _, host := range c.random.Perm(len(w.hosts)) {
		c.endpoint(host)
	}
	return c
}

// endpoint returns the endpoint of a host.
func (c *client) endpoint(host int) retry.Endpoint {
	if i := slices.Index(c.endpoints, host); i >= 0 {
		return retry.Endpoint(i)
	}
	c.endpoints = append(c.endpoints, host)
	return c.routes.Add()
}

// travel draws the network delay between a client and a node.
func (c *client) travel() time.Duration {
	return 50*time.Microsecond + time.Duration(c.random.Int64N(int64(2*time.Millisecond)))
}

// later schedules the client's next step.
func (c *client) later(d time.Duration, kind eventKind, number int) {
	c.world.schedule.add(c.world.Now()+d, kind, c.number, number)
}

// wake resumes the client after a delay.
func (c *client) wake() {
	switch c.stage {
	case resting:
		switch pause := c.world.lull - c.world.Now(); {
		case c.stopped:
		case pause > 0:
			c.later(pause, wakeEvent, 0)
		default:
			c.begin()
		}
	case pausing:
		c.ask()
	case asking:
		c.arrive()
	}
}

// rest waits for the next operation.
func (c *client) rest() {
	c.stage, c.target, c.wait, c.op = resting, nil, wait{}, operation{}
	if c.stopped {
		return
	}
	c.later(time.Duration(c.random.ExpFloat64()*float64(c.world.Plan.Think)), wakeEvent, 0)
}

// begin begins an operation.
func (c *client) begin() {
	c.op = c.drawOperation()
	c.began, c.call = c.world.Now(), retry.Call{Request: c.op.rules}
	c.op.id = c.world.history.Invoke(c.number, int64(c.world.Now()), c.op.request)
	c.ask()
}

// ask sends the request to the node that seems right.
func (c *client) ask() {
	if c.at = c.call.Target(&c.routes, c.world.Now()); c.at == retry.NoEndpoint {
		c.end(reply{err: errNowhere})
		return
	}
	c.attempt++
	c.target, c.stage = c.world.hosts[c.endpoints[c.at]], asking
	c.later(c.travel(), wakeEvent, 0)
	now := c.world.Now()
	c.timeouts, c.asked, c.heard, c.lost = c.call.Timeouts(attemptTimeout, max(retryTimeout-(now-c.began), 1)),
		now, now, false
	_, _, next := c.timeouts.Check(0)
	c.later(min(next, c.timeouts.Total), giveUpEvent, c.attempt)
}

// arrive hands the request to the node.
func (c *client) arrive() {
	l := c.target
	if c.barriers[l.number].cut > 0 {
		c.world.coverage.add(clientCutOff)
		if c.lost = c.random.IntN(2) == 0; !c.lost {
			c.answer(reply{err: errUnreachable})
		}
		return
	}
	if !l.up() {
		c.answer(reply{err: errUnreachable})
		return
	}
	if l.paused > c.world.Now() {
		c.later(l.paused-c.world.Now(), wakeEvent, 0)
		return
	}
	c.op.anywhere = c.op.anywhere || c.call.ShouldForward(&c.routes, c.world.Now())
	c.crowd(l)
	c.wait = c.op.submit(l)
	if !c.poll() {
		c.stage = waiting
		l.waiting = append(l.waiting, c)
		c.maybeHurry()
		c.crowd(l)
	}
}

// poll reports whether the node has finished the request, and sends the reply if so.
func (c *client) poll() bool {
	r, known := c.op.finish(c.target, &c.wait)
	if known {
		c.wait = wait{}
		c.answer(r)
	}
	return known
}

// answer sends the node's answer on its way, unless it gets lost or is held.
func (c *client) answer(r reply) {
	c.stage, c.reply = answering, r
	if c.barriers[c.target.number].held > 0 {
		c.world.coverage.add(answerHeld)
		c.lost = true
		return
	}
	if c.lost = c.world.chance(c.world.Plan.Profile.Mute); !c.lost {
		c.later(c.travel(), answerEvent, c.attempt)
	}
}

// dropped tells the client that the node it is waiting for went down.
func (c *client) dropped() {
	c.wait = wait{}
	c.answer(reply{err: errBroken})
}

// answered handles the reply to an attempt.
func (c *client) answered(attempt int) {
	if attempt == c.attempt && c.stage == answering {
		c.handleOutcome(c.reply)
	}
}

// giveUp ends an attempt if it has timed out.
func (c *client) giveUp(attempt int) {
	if attempt != c.attempt || c.stage < asking {
		return
	}
	now, l := c.world.Now(), c.target
	over, ask, next := c.timeouts.Check(now - c.heard)
	if ask && !c.lost && l.up() && l.paused <= now {
		c.heard = now // a node answers a liveness probe at once, even while the request waits
	}
	err, waited := errTimeout, now-c.asked
	switch {
	case over:
	case c.timeouts.Slow > 0 && waited >= c.timeouts.Slow:
		err = errSlow
	case waited < c.timeouts.Total:
		c.later(min(next, c.timeouts.Total-waited), giveUpEvent, attempt)
		return
	}
	if c.stage == waiting {
		if c.wait.pending != nil {
			c.wait.pending.GiveUp()
			c.world.laws.packs.abandoned[c.op.sum] = true
		}
		l.waiting = slices.DeleteFunc(l.waiting, func(x *client) bool { return x == c })
	}
	c.wait = wait{}
	c.handleOutcome(reply{err: err})
}

// handleOutcome decides whether to finish, retry or redirect after an attempt.
func (c *client) handleOutcome(r reply) {
	outcome := retry.Outcome{Leader: retry.NoEndpoint}
	switch {
	case r.err == nil:
		outcome.Status = retry.Served
	case errors.Is(r.err, errUnreachable):
		outcome.Status = retry.Unsent
	case errors.Is(r.err, errSlow):
		outcome.Status = retry.Slow
	case errors.Is(r.err, errBroken), errors.Is(r.err, errTimeout):
		outcome.Status = retry.Lost
	default:
		answer := errcode.Wire(r.err)
		outcome.Status, outcome.Code = retry.Answered, answer.Code
		if answer.Leader != "" {
			outcome.Leader, outcome.LeaderNamed = c.endpoint(c.world.number(raft.NodeID(answer.Leader))), true
		}
		if answer.Code == rpc.CodeDiskFull {
			c.world.coverage.add(diskFullAnswered)
		}
	}
	switch c.call.After(&c.routes, c.at, outcome, c.world.Now()) {
	case retry.Finish:
		c.end(r)
	case retry.RetryAfterPause:
		c.again()
	case retry.FollowLeader:
		c.world.coverage.add(redirected)
		c.ask()
	case retry.RetryElsewhere:
		c.ask()
	}
}

// again retries after a backoff, unless retryTimeout has passed.
func (c *client) again() {
	if c.world.Now()-c.began > retryTimeout || c.stopped {
		c.end(reply{err: errTimeout})
		return
	}
	c.stage = pausing
	c.later(c.call.Pause(retry.Limits{MinPause: minPause, MaxPause: maxPause}, c.random), wakeEvent, 0)
}

// end ends an operation as succeeded, failed or uncertain.
func (c *client) end(r reply) {
	switch {
	case r.err == nil && r.result == nil: // the leader alone has acknowledged it
		c.lose()
	case r.err == nil:
		c.done(r.result)
	case c.call.Uncertain():
		c.world.coverage.add(uncertainAnswered)
		c.lose()
	default:
		c.fail()
	}
}

// done, fail and lose end an operation as succeeded, failed and uncertain, respectively.
func (c *client) done(r check.Result) {
	if _, refused := r.(check.RevisionRefused); refused {
		c.refused()
	}
	c.world.history.Return(c.op.id, int64(c.world.Now()), r)
	c.learn(r)
	c.traceOutcome(r, "")
	c.rest()
}

// refused withdraws the client's compaction request, if the operation is one.
func (c *client) refused() {
	if r, ok := c.op.request.(check.Compact); ok {
		c.world.laws.compactions[r.Revision]--
	}
}

func (c *client) fail() {
	c.world.history.Fail(c.op.id, int64(c.world.Now()))
	c.refused()
	if c.op.stream != nil {
		c.world.notExecuted(c.op.stream)
	}
	c.traceOutcome(nil, "failed")
	c.rest()
}

func (c *client) lose() {
	c.world.history.Lose(c.op.id, int64(c.world.Now()))
	c.traceOutcome(nil, "uncertain")
	c.rest()
}
