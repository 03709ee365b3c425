package workers

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/once"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// An executor asks for the work of prefetchTime in advance, up to maxPrefetch claims.
	prefetchTime = 200 * time.Millisecond
	maxPrefetch  = 1024
	// maxQueueTime is how long claims wait without any handler returning, before they are handed back.
	maxQueueTime = time.Second
	// reportErrorBytes limits the error texts in one report.
	reportErrorBytes = 4 << 10
	// fetchTimeout is how long an executor that can't read its messages keeps them from the others.
	fetchTimeout = time.Minute
	// leaveTimeout limits each step of a clean stop that waits for the store.
	leaveTimeout = 2 * time.Second
)

var errExpelled = errors.New("stream: the instance has lost its claims, because its lease ended " +
	"or the consumer was reset or restored")

// delivery is a new list of claims.
type delivery struct {
	claims []claim
	// added has an attempt for each claim that no earlier list had.
	added    []*Attempt
	revision model.Revision
}

// executor runs the claims of one membership. The goroutine of run owns the fields below member.
type executor struct {
	*instance
	session *coord.Session
	id      uint64
	// member holds until the scheduler may give the claims to others.
	member model.Compare

	claims  []claim
	seen    model.Revision
	queue   []*Attempt
	running int
	// outcomes are those of claims that are not settled yet. unsent is set if a report is due.
	outcomes []outcome
	unsent   bool
	// average is the recent duration of the handler, or 0 if that is unknown.
	average  time.Duration
	stopping bool
}

// join registers the executor for as long as its session lasts.
func (e *executor) join(ctx context.Context) error {
	key := e.Keys.numbered(memberDir, e.id)
	r, err := e.session.Txn(ctx, model.Do(
		model.PutWith(key, []byte(e.Instance), model.PutOptions{Lease: e.session.ID()}),
		model.Put(e.Keys.numbered(claimsDir, e.id), encodeCompact(&claimList{})),
		e.nextReport(),
	))
	e.member = model.ModRevision(key).Equals(r.Revision)
	e.seen = r.Revision
	return err
}

func (e *executor) leave(ctx context.Context) error {
	_, err := e.session.Delete(ctx, e.member.Key)
	return err
}

// run executes claims. After a clean stop it finishes those that it has started, and returns nil.
func (e *executor) run(ctx context.Context) error {
	stop := e.stop
	var tasks sync.WaitGroup
	defer tasks.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	deliveries := make(chan delivery)
	finished := make(chan *Attempt, e.Concurrency)
	sent := make(chan error, 1)
	tasks.Go(func() { cancel(e.receive(ctx, deliveries)) })
	stalled := time.NewTimer(maxQueueTime)
	defer stalled.Stop()
	var overdue <-chan time.Time
	for sending := false; ctx.Err() == nil; {
		select {
		case d := <-deliveries:
			if len(e.queue) == 0 {
				stalled.Reset(maxQueueTime)
			}
			e.accept(d)
		case a := <-finished:
			if a.inDoubt { // Only the end of the membership keeps the write from arriving later.
				return cmp.Or(context.Cause(ctx), errInDoubt)
			}
			e.finish(a)
			stalled.Reset(maxQueueTime)
		case err := <-sent:
			if err != nil {
				return cmp.Or(context.Cause(ctx), err)
			}
			sending = false
		case <-stalled.C:
			e.handBack()
		case <-stop:
		case <-overdue:
			return nil
		case <-ctx.Done():
		}
		if isClosed(stop) {
			stop = nil
			e.stopping = true
			e.unsent = true
		}
		if e.stopping {
			e.handBack()
		}
		for ; len(e.queue) > 0 && e.running < e.Concurrency && ctx.Err() == nil; e.running++ {
			a := pop(&e.queue)
			tasks.Go(func() { finished <- a.execute(ctx) })
		}
		if e.unsent && !sending && ctx.Err() == nil {
			sending = true
			write := model.If(e.member, model.StreamSeen(e.Stream, e.seen)).Then(e.nextReport())
			tasks.Go(func() { sent <- e.send(ctx, write) })
		}
		if e.stopping && e.running == 0 && !sending && len(e.claims) == 0 {
			return nil
		} else if e.stopping && e.running == 0 && overdue == nil {
			overdue = time.After(leaveTimeout)
		}
	}
	return context.Cause(ctx)
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func (e *executor) accept(d delivery) {
	e.claims = d.claims
	e.seen = d.revision
	e.outcomes = slices.DeleteFunc(e.outcomes, func(o outcome) bool { return !e.holds(o.Claim) })
	e.unsent = e.unsent || slices.ContainsFunc(e.outcomes, func(o outcome) bool { return o.Error != "" })
	for _, a := range d.added {
		if a.Message == nil {
			e.conclude(a.outcome)
		} else {
			e.queue = append(e.queue, a)
		}
	}
}

func (e *executor) holds(number uint64) bool {
	_, ok := slices.BinarySearchFunc(e.claims, number, func(c claim, n uint64) int { return cmp.Compare(c.Number, n) })
	return ok
}

func (e *executor) finish(a *Attempt) {
	e.running--
	e.average = max(1, (7*cmp.Or(e.average, a.took)+a.took)/8)
	e.conclude(a.outcome)
}

func (e *executor) conclude(o outcome) {
	e.outcomes = append(e.outcomes, o)
	e.unsent = true
}

// handBack returns the claims that have not started.
func (e *executor) handBack() {
	for len(e.queue) > 0 {
		e.conclude(outcome{Claim: pop(&e.queue).outcome.Claim, Result: returned})
		e.average = 0
	}
}

// nextReport returns the write of the report. Failures that don't fit follow once others are settled.
func (e *executor) nextReport() model.Op {
	e.unsent = false
	r := report{Concurrency: e.Concurrency, Limit: e.Concurrency}
	size := 0
	for _, o := range e.outcomes {
		size += len(o.Error)
		if o.Error == "" || size <= reportErrorBytes {
			r.Outcomes = append(r.Outcomes, o)
		}
	}
	if e.stopping {
		r.Limit = 0
		r.Left = e.running == 0 && len(r.Outcomes) == len(e.outcomes)
	} else if e.average > 0 {
		r.Limit += int(min(time.Duration(e.Concurrency)*prefetchTime/e.average, maxPrefetch))
	}
	return model.Put(e.Keys.numbered(reportDir, e.id), encodeCompact(&r))
}

// send writes a report. It is written at most once, so that it can't overwrite a later one.
func (e *executor) send(ctx context.Context, write model.Txn) error {
	var r model.TxnResult
	err := e.persist(ctx, func() (err error) {
		r, err = e.session.Txn(ctx, write)
		return err
	})
	if err == nil && !r.Succeeded {
		return errExpelled
	}
	return err
}

// persist repeats a call while it fails without effect, and may yet succeed.
func (e *executor) persist(ctx context.Context, call func() error) error {
	for failures := 0; ; failures++ {
		err := call()
		e.freeReserve(ctx, err)
		if err == nil || fault.IsPermanent(err) || errors.Is(err, model.ErrRestored) ||
			errors.Is(err, once.ErrUncertain) || once.Pause(ctx, failures) != nil {
			return err
		}
		if failures == 0 {
			e.Log.Warn("a worker will retry a call of the store", "err", err)
		}
	}
}

// receive delivers each list of claims with the messages of the new ones, until the list is deleted.
func (e *executor) receive(ctx context.Context, to chan<- delivery) error {
	opts := model.WatchOptions{Prefix: e.Keys.numbered(claimsDir, e.id), Initial: true, FailIfBehind: true}
	last := uint64(0)
	for batch, err := range e.DB.Watch(ctx, opts) {
		if err != nil {
			return err
		}
		// Only the initial batch can be empty.
		if len(batch.Events) == 0 || slices.ContainsFunc(batch.Events, func(e model.Event) bool { return e.Deleted }) {
			return errExpelled
		}
		item := batch.Events[len(batch.Events)-1].Item
		var list claimList
		if err := decode(item.Key, item.Value, &list); err != nil {
			return err
		}
		d := delivery{claims: list.Claims, revision: item.ModRevision}
		for len(list.Claims) > 0 && list.Claims[0].Number <= last {
			list.Claims = list.Claims[1:]
		}
		if n := len(list.Claims); n > 0 {
			last = list.Claims[n-1].Number
		}
		fetch, cancel := context.WithTimeout(ctx, fetchTimeout)
		err = e.persist(fetch, func() (err error) {
			d.added, err = e.prepare(fetch, d.revision, list)
			return err
		})
		cancel()
		if err != nil {
			return err
		}
		select {
		case to <- d:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// prepare fetches the messages of claims. An attempt without a message already has its outcome.
func (e *executor) prepare(ctx context.Context, seen model.Revision, list claimList) ([]*Attempt, error) {
	var offsets []uint64
	var tickets []ticket
	for _, c := range list.Claims {
		if c.ID == 0 {
			offsets = append(offsets, c.Offset)
		} else {
			tickets = append(tickets, ticket{ID: c.ID, Offset: c.Offset, Size: c.Size})
		}
	}
	slices.Sort(offsets)
	inStream, err := e.readOffsets(ctx, seen, list.Generation, offsets)
	if err != nil {
		return nil, err
	}
	parked, err := e.readParked(ctx, seen, tickets)
	attempts := make([]*Attempt, len(list.Claims))
	for i, c := range list.Claims {
		a := &Attempt{Number: c.Attempt, executor: e, seen: seen, alone: c.Alone}
		if c.ID == 0 {
			a.Message = inStream[c.Offset]
			a.outcome = outcome{Claim: c.Number, Result: unreadable}
		} else {
			a.Message = parked[c.ID]
			a.outcome = outcome{c.Number, failed, "the stored copy of the message is missing or damaged"}
		}
		attempts[i] = a
	}
	return attempts, err
}
