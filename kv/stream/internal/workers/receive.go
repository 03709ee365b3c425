package workers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream/internal/workers/policy"
)

// fetchTimeout is how long an executor that can't read its messages keeps them from the others.
const fetchTimeout = time.Minute

// delivery is a new list of claims.
type delivery struct {
	list claimList
	// added has an attempt for each claim that no earlier list had.
	added    []*Attempt
	revision model.Revision
}

// receiver follows an executor's list of claims.
type receiver struct {
	*executor
	to chan<- delivery
	// last is the number of the last claim that was delivered.
	last uint64
	// outage runs while the list can't be watched.
	outage *time.Timer
}

// receive delivers each list of claims with the messages of the new ones, until the list is deleted.
//
// It waits through an outage for as long as the session does. It must then stop even if the session is alive: a
// replica that is behind can renew its lease, but would keep its claims from the other executors.
func (e *executor) receive(ctx context.Context, to chan<- delivery) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	r := receiver{executor: e, to: to}
	defer r.endOutage()
	for failures := 0; ; failures++ {
		retry, err := r.follow(ctx)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if !retry {
			return err
		}
		if r.outage == nil {
			failures = 0
			r.outage = time.AfterFunc(e.TTL+e.Grace, func() { cancel(fmt.Errorf("watching the claims: %w", err)) })
		}
		_ = once.Pause(ctx, failures) // The next watch notices the end of ctx.
	}
}

func (r *receiver) endOutage() {
	if r.outage != nil {
		r.outage.Stop()
		r.outage = nil
	}
}

// follow runs one watch, and reports whether its error may pass.
func (r *receiver) follow(ctx context.Context) (retry bool, _ error) {
	opts := model.WatchOptions{Prefix: r.Keys.numbered(claimsDir, r.id), Initial: true, FailIfBehind: true}
	for batch, err := range r.DB.Watch(ctx, opts) {
		if err != nil {
			return !fault.IsPermanent(err) && !errors.Is(err, model.ErrRestored), err
		}
		r.endOutage()
		// Only the initial batch can be empty.
		if len(batch.Events) == 0 || slices.ContainsFunc(batch.Events, func(e model.Event) bool { return e.Deleted }) {
			return false, errExpelled
		}
		if err := r.deliver(ctx, batch.Events[len(batch.Events)-1].Item); err != nil {
			return false, err
		}
	}
	return false, ctx.Err()
}

func (r *receiver) deliver(ctx context.Context, item model.Item) error {
	list, err := decodeClaims(item.Key, item.Value)
	if err != nil {
		return err
	}
	d := delivery{list: list, revision: item.ModRevision}
	for len(list.Claims) > 0 && list.Claims[0].Number <= r.last {
		list.Claims = list.Claims[1:]
	}
	if n := len(list.Claims); n > 0 {
		r.last = list.Claims[n-1].Number
	}
	fetch, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	err = r.persist(fetch, func() (err error) {
		d.added, err = r.prepare(fetch, d.revision, list)
		return err
	})
	if err != nil {
		return err
	}
	select {
	case r.to <- d:
	case <-ctx.Done():
	}
	return nil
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
		a := &Attempt{Number: c.Attempt, executor: e, seen: seen, trial: c.Trial}
		if c.ID == 0 {
			a.Message = inStream[c.Offset]
			a.outcome = outcome{Claim: c.Number, Result: policy.Unreadable}
		} else {
			a.Message = parked[c.ID]
			a.outcome = outcome{Claim: c.Number, Result: policy.Failed, Error: lostCopyText}
		}
		if a.Message != nil && c.ID == 0 {
			list.More.KeysFrom.Apply(a.Message, e.Name)
		}
		if a.Message != nil {
			a.due = time.UnixMicro(max(c.Due, a.Message.Time.UnixMicro()))
			removeDelay(a.Message)
		}
		attempts[i] = a
	}
	return attempts, err
}

const lostCopyText = "the stored copy of the message is missing or damaged"
