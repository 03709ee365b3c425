package clients

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// resource is what a lock or an election protects.
type resource struct {
	name string

	mu sync.Mutex
	// holder has the resource, or had it until its session ended. token is the highest so far.
	holder *coord.Session
	token  coord.Token
}

func (r *run) startLockers() {
	lock, election := &resource{name: "lock"}, &resource{name: "election"}
	for i := range 3 {
		r.start(fmt.Sprint("locker ", i), func(a *actor) { a.lock(lock) })
	}
	for i := range 2 {
		r.start(fmt.Sprint("candidate ", i), func(a *actor) { a.campaign(election) })
	}
	r.start("observer", func(a *actor) { a.observe(election) })
	r.atEnd(func() {
		r.checkFencedWrites(lock)
		r.checkFencedWrites(election)
	})
}

// lock takes and releases a lock for as long as a session lasts.
func (a *actor) lock(res *resource) {
	a.inSession(func(session *coord.Session, keep func() bool) {
		mutex := coord.NewMutex(session, res.name)
		for keep() && a.pause(500*time.Millisecond) {
			ctx, cancel := a.callContext()
			var token coord.Token
			var err error
			locked := true
			if a.random.IntN(4) == 0 {
				token, locked, err = mutex.TryLock(ctx)
			} else {
				token, err = mutex.Lock(ctx)
			}
			cancel()
			if err != nil || !locked {
				a.gaveUp(session, err)
				continue
			}
			held, err := mutex.Held()
			if err != nil {
				a.failf("%s: Held after Lock: %v", a.name, err)
			}
			a.hold(res, session, token, held)
			a.release(session, mutex.Unlock)
		}
	})
}

// campaign leads and resigns for as long as a session lasts.
func (a *actor) campaign(res *resource) {
	a.inSession(func(session *coord.Session, keep func() bool) {
		election := coord.NewElection(session, res.name)
		for keep() && a.pause(500*time.Millisecond) {
			ctx, cancel := a.callContext()
			leadership, err := election.Campaign(ctx, []byte(a.name))
			if err == nil {
				if err := leadership.Proclaim(ctx, []byte(a.name+" leads")); errors.Is(err, model.ErrSessionEnded) {
					a.expectEnded(session, "Proclaim found the leadership gone")
				}
			}
			cancel()
			if err != nil {
				a.gaveUp(session, err)
				continue
			}
			a.hold(res, session, leadership.Token(), leadership.Held())
			a.release(session, leadership.Resign)
		}
	})
}

// gaveUp checks why a lock was not acquired.
func (a *actor) gaveUp(session *coord.Session, err error) {
	a.reached.add("lock given up")
	if errors.Is(err, model.ErrSessionEnded) {
		a.expectEnded(session, err.Error())
	}
}

// expectEnded checks that a session has ended, as the store has said.
func (a *actor) expectEnded(session *coord.Session, reason string) {
	if time.Sleep(leaseTolerance); session.Err() == nil {
		a.failf("%s: the session is alive, but: %s", a.name, reason)
	}
}

// hold uses a resource for a while, and writes to the store under its fence.
func (a *actor) hold(res *resource, session *coord.Session, token coord.Token, held model.Compare) {
	a.reached.add("lock acquired")
	res.mu.Lock()
	if session.Err() == nil { // Otherwise the answer may be so late that another session has followed.
		if res.holder != nil && res.holder.Err() == nil {
			a.failf("%s: acquired the %s with token %d while token %d holds it", a.name, res.name, token, res.token)
		}
		if token <= res.token {
			a.failf("%s: acquired the %s with token %d after token %d", a.name, res.name, token, res.token)
		}
		res.holder, res.token = session, token
	}
	res.mu.Unlock()
	if !a.isCalm() && a.random.IntN(10) == 0 {
		a.pause(4 * time.Second)
	}
	a.pause(200 * time.Millisecond)
	// The write bypasses the session, which would refuse it by itself once it has ended.
	result, err := a.client.Txn(a.ctx, model.If(held).Then(model.Put(res.fencedKey(), fmt.Append(nil, uint64(token)))))
	switch {
	case err != nil:
	case result.Succeeded:
		a.progressed()
	default:
		a.reached.add("fenced write refused")
		a.expectEnded(session, "the store refused a fenced write")
	}
	res.mu.Lock()
	defer res.mu.Unlock()
	if res.holder == session {
		res.holder = nil
	}
}

func (res *resource) fencedKey() []byte { return []byte("fenced/" + res.name) }

// release calls unlock until it succeeds or the session has ended.
func (a *actor) release(session *coord.Session, unlock func(context.Context) error) {
	for session.Err() == nil && a.pause(10*time.Millisecond) {
		ctx, cancel := a.callContext()
		err := unlock(ctx)
		cancel()
		if err == nil {
			return
		}
	}
}

// checkFencedWrites checks that the tokens of the writes that the store has accepted never fall.
func (r *run) checkFencedWrites(res *resource) {
	last := 0
	for _, e := range r.history.changes(1, r.history.revision()+1) {
		if string(e.Item.Key) != string(res.fencedKey()) {
			continue
		}
		token, _ := strconv.Atoi(string(e.Item.Value))
		if token < last {
			r.failf("the %s let token %d write at revision %d, after token %d",
				res.name, token, e.Item.ModRevision, last)
		}
		last = token
	}
}

// observe checks the leaders that Observe reports, until it fails or the session ends.
func (a *actor) observe(res *resource) {
	a.inSession(func(session *coord.Session, keep func() bool) {
		var last coord.Leader
		caughtUp := goal{newest: func() uint64 { return uint64(a.history.revision()) }}
		for leader, err := range coord.NewElection(session, res.name).Observe(a.ctx) {
			if err != nil || !keep() {
				return
			}
			a.reached.add("leader observed")
			if leader.Token < last.Token || leader.Token == last.Token && string(leader.Value) == string(last.Value) {
				a.failf("%s: observed %q with token %d after %q with token %d",
					a.name, leader.Value, leader.Token, last.Value, last.Token)
			}
			last = leader
			caughtUp.advance(a, uint64(leader.Token))
		}
	})
}
