package campaign

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// protected is the resource that a lock protects. It records the newest token that a holder has
// presented.
type protected struct {
	mu     sync.Mutex
	newest coord.Token
}

func (p *protected) seen(token coord.Token) (newest coord.Token) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.newest = max(p.newest, token)
	return p.newest
}

const (
	// lockTTL is short, so that the lock of a dead holder is released soon.
	lockTTL = 2 * time.Second
	// maxHold is the longest time for which a lock is held.
	maxHold = 200 * time.Millisecond
)

// contend takes a lock repeatedly, acting as one process after another. Some of them exit without
// closing their session.
func (w *workload) contend(p *protected, id int) {
	for ; w.ctx.Err() == nil; w.rest(maxPause) {
		c, err := client.Open(w.options(id))
		if err != nil {
			w.tally.violate(err.Error())
			return
		}
		ctx, cancel := call()
		session, err := coord.NewSession(ctx, c, coord.SessionOptions{TTL: lockTTL})
		if err == nil {
			for w.ctx.Err() == nil && w.lock(p, session) {
			}
			if w.ctx.Err() != nil || rand.IntN(2) == 0 {
				_ = session.Close(ctx) // otherwise it expires
			}
		}
		cancel()
		_ = c.Close() // its error is of no interest
	}
}

// lock takes the lock once. It reports whether the session can take it again.
func (w *workload) lock(p *protected, session *coord.Session) (again bool) {
	ctx, cancel := call()
	defer cancel()
	mutex := coord.NewMutex(session, "locks/one")
	before := p.seen(0)
	token, err := mutex.Lock(ctx)
	if !w.counted(locking, err) {
		return false
	}
	if token <= before {
		w.tally.violate(fmt.Sprintf("tokens rise: a lock is given with token %d, and was asked for after %d had had it",
			token, before))
	}
	p.seen(token)
	w.writeLocked(ctx, mutex, session, token)
	w.rest(rand.N(maxHold))
	// A later token can only be issued after this session has ended.
	if newest := p.seen(0); newest > token && session.Err() == nil {
		w.tally.violate(fmt.Sprintf("a lock has one holder: the one with token %d lives, and %d has it, too",
			token, newest))
	}
	return rand.IntN(10) > 0 && mutex.Unlock(ctx) == nil // else the end of the session unlocks it
}

// writeLocked writes the token to a key that the lock protects. No newer one may be there.
func (w *workload) writeLocked(ctx context.Context, mutex *coord.Mutex, session *coord.Session, token coord.Token) {
	held, err := mutex.Held()
	if err != nil {
		w.tally.violate(fmt.Sprintf("a lock that was given with token %d: %v", token, err))
		return
	}
	key := []byte("locked")
	r, err := session.Txn(ctx, model.If(held).
		Then(model.Get(key), model.Put(key, strconv.AppendUint(nil, uint64(token), 10))))
	if err != nil || !r.Succeeded {
		return
	}
	// The key parses as 0 before the first write.
	if last, _ := strconv.ParseUint(string(r.Results[0].Item.Value), 10, 64); last > uint64(token) {
		w.tally.violate(fmt.Sprintf("nothing older follows: token %d was written over %d", token, last))
	}
}
