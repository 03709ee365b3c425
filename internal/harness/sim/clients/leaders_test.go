package clients

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// office is what the callers of coord.WhileLeader compete for.
type office struct {
	mu sync.Mutex
	// key is the election key of the function that is running, or nil. token is the highest so far.
	key   []byte
	token coord.Token
}

var officeResource = &resource{name: "office"}

func (r *run) startLeaders() {
	o := &office{}
	for i := range 3 {
		r.start(fmt.Sprint("leader ", i), func(a *actor) { a.whileLeader(o) })
	}
	r.start("deposer", func(a *actor) { a.depose(o) })
	r.atEnd(func() { r.checkFencedWrites(officeResource) })
}

// whileLeader campaigns for a few seconds, or until its node stops.
func (a *actor) whileLeader(o *office) {
	ctx, cancel := context.WithTimeout(a.ctx, between(a.random, time.Second, 12*time.Second))
	defer cancel()
	opts := coord.LeaderOptions{TTL: pick(a.random, time.Second, 2*time.Second), Logger: slog.New(slog.DiscardHandler)}
	err := coord.WhileLeaderWith(ctx, a.anyDB(), officeResource.name, opts, func(ctx context.Context, t coord.Token) {
		a.lead(ctx, o, t)
	})
	if ctx.Err() == nil && !errors.Is(err, kv.ErrClosed) && !errors.As(err, new(*kv.FailedError)) {
		a.failf("%s: WhileLeader returned: %v", a.name, err)
	}
}

// lead holds the office for a while. It takes up to 50 ms to return after a cancellation.
func (a *actor) lead(ctx context.Context, o *office, token coord.Token) {
	fence := coord.Fence(ctx)
	o.mu.Lock()
	if o.key != nil {
		a.failf("%s: leads with token %d while token %d is running", a.name, token, o.token)
	}
	if token <= o.token {
		a.failf("%s: leads with token %d after token %d", a.name, token, o.token)
	}
	o.key, o.token = fence.Key, token
	o.mu.Unlock()
	defer func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.key = nil
	}()

	write := model.If(fence).Then(model.Put(officeResource.fencedKey(), fmt.Append(nil, uint64(token))))
	if r, err := a.client.Txn(ctx, write); err == nil && r.Succeeded {
		a.progressed()
	}
	longest := pick(a.random, 300*time.Millisecond, 5*time.Second)
	if a.isCalm() {
		longest = 300 * time.Millisecond
	}
	select {
	case <-time.After(between(a.random, 0, longest)):
	case <-ctx.Done():
		if errors.Is(context.Cause(ctx), coord.ErrLeadershipLost) {
			a.reached.add("leadership lost")
		}
		time.Sleep(between(a.random, 0, 50*time.Millisecond))
	}
	delay := between(a.random, 0, time.Second)
	a.actors.Go(func() { // A write that arrives after the term must not follow one of the next leader.
		time.Sleep(delay)
		_, _ = a.client.Txn(a.ctx, write)
	})
}

// depose deletes the leader's key or revokes its lease, as an operator may.
func (a *actor) depose(o *office) {
	if a.progressed(); a.isCalm() || !a.pause(3*time.Second) {
		return
	}
	o.mu.Lock()
	key := o.key
	o.mu.Unlock()
	if key == nil {
		return
	}
	item, err := a.client.Get(a.ctx, key)
	if err == nil && a.random.IntN(2) == 0 {
		err = a.client.Revoke(a.ctx, item.Lease)
	} else if err == nil {
		_, err = a.client.Delete(a.ctx, key)
	}
	if err == nil {
		a.reached.add("leader deposed")
	}
}
