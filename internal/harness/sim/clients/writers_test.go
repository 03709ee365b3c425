package clients

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// maxTTL is the longest TTL of a session.
const maxTTL = 8 * time.Second

// leaseTolerance is how much too early a lease may end below entry format 8.
const leaseTolerance = 3 * time.Millisecond

// writes are the writes of a run to one group. Each has a value that no other has.
type writes struct {
	run *run

	mu    sync.Mutex
	count int
	all   []write
}

// write is the result of a call. at is a revision or an index, 0 if the call does not return one.
type write struct {
	by, id string
	at     uint64
	err    error
}

// newValue returns a unique id, and a value of up to size bytes that begins with it.
func (w *writes) newValue(a *actor, size int) (id string, value []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.count++
	id = fmt.Sprint("w", w.count)
	return id, []byte(id + " " + strings.Repeat(".", a.random.IntN(size)))
}

func idOf(value string) string {
	id, _, _ := strings.Cut(value, " ")
	return id
}

func (w *writes) add(a *actor, id string, at uint64, err error) {
	switch {
	case err == nil:
		a.reached.add("write ok")
		a.progressed()
	case errors.Is(err, client.ErrUncertain):
		a.reached.add("write uncertain")
	default:
		a.reached.add("write failed")
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.all = append(w.all, write{a.name, id, at, err})
}

// check compares the results with where the history has each id.
func (w *writes) check(found map[string][]uint64) {
	for _, x := range w.all {
		switch at := found[x.id]; {
		case len(at) > 1:
			w.run.failf("write %s of %s was executed more than once, at %v; its error was %v", x.id, x.by, at, x.err)
		case x.err == nil && (len(at) == 0 || x.at != 0 && x.at != at[0]):
			w.run.failf("write %s of %s succeeded at %d, but the history has it at %v", x.id, x.by, x.at, at)
		case x.err != nil && len(at) > 0 && !errors.Is(x.err, client.ErrUncertain):
			w.run.failf("write %s of %s was executed at %v, but failed with: %v", x.id, x.by, at, x.err)
		}
	}
}

func (r *run) startWriters() {
	puts, appends := &writes{run: r}, &writes{run: r}
	r.start("writer", func(a *actor) { a.write(puts, nil) })
	r.start("appender", func(a *actor) { a.append(appends) })
	for i := range 2 {
		r.start(fmt.Sprint("session writer ", i), func(a *actor) { a.writeInSession(puts) })
	}
	r.atEnd(func() {
		events := r.history.changes(1, r.history.revision()+1)
		r.checkCounters(events)
		found := map[string][]uint64{}
		for _, e := range events {
			if id, at := idOf(string(e.Item.Value)), uint64(e.Item.ModRevision); !slices.Contains(found[id], at) {
				found[id] = append(found[id], at)
			}
		}
		puts.check(found)
	})
	r.atEnd(func() {
		found := map[string][]uint64{}
		for i, e := range r.history.log() {
			found[idOf(e.body)] = append(found[idOf(e.body)], uint64(i+1))
		}
		appends.check(found)
	})
}

// The keys of coord.Update and coord.PutNext.
const (
	counterKey     = "counter"
	sequencePrefix = "sequence/"
)

// write makes one write, in a session unless that is nil.
func (a *actor) write(puts *writes, session *coord.Session) {
	var store coord.Store = a.client
	if session != nil {
		store = session
	}
	ctx, cancel := a.callContext()
	defer cancel()
	id, value := puts.newValue(a, 3000)
	key := func(table string) []byte { return fmt.Appendf(nil, "data/%s/%d", table, a.random.IntN(4)) }
	var revision model.Revision
	var err error
	switch a.random.IntN(8) {
	case 0:
		revision, err = coord.Update(ctx, store, []byte(counterKey), func(item model.Item) ([]byte, error) {
			return fmt.Appendf(nil, "%s %d", id, countIn(item.Value)+1), nil
		})
	case 1:
		_, err = coord.PutNext(ctx, store, []byte(sequencePrefix), []byte(id), model.PutOptions{})
	case 2, 3, 4:
		var result model.TxnResult
		txn := model.Do(model.Put(key("a"), value), model.Put(key("b"), value), model.Delete(key("c")))
		result, err = store.Txn(ctx, txn)
		revision = result.Revision
	default:
		revision, err = store.PutWith(ctx, key(pick(a.random, "a", "b", "c")), value, model.PutOptions{})
	}
	puts.add(a, id, uint64(revision), err)
	// The client may reach the deadline just before the context does.
	if deadline, ok := ctx.Deadline(); ok && !time.Now().Before(deadline) || ctx.Err() != nil {
		return
	}
	alive := session != nil && session.Err() == nil && !errors.Is(err, model.ErrSessionEnded)
	if alive && errors.Is(err, client.ErrUncertain) {
		a.failf("%s: a write is uncertain although its context and its session are alive: %v", a.name, err)
	}
}

// countIn returns the number in a value of the counter, 0 if there is none.
func countIn(value []byte) int {
	_, number, _ := strings.Cut(string(value), " ")
	n, _ := strconv.Atoi(number)
	return n
}

// checkCounters checks that no update of the counter was lost, and no sequence key used twice.
func (r *run) checkCounters(events []model.Event) {
	for _, e := range events {
		switch key := string(e.Item.Key); {
		case key == counterKey && uint64(countIn(e.Item.Value)) != uint64(e.Item.Version):
			r.failf("the counter is %d after %d updates", countIn(e.Item.Value), e.Item.Version)
		case strings.HasPrefix(key, sequencePrefix) && key != sequencePrefix && e.Previous != nil:
			r.failf("the sequence key %s was used twice", key)
		}
	}
}

// append appends one entry or a batch.
func (a *actor) append(appends *writes) {
	ctx, cancel := a.callContext()
	defer cancel()
	log := a.client.Log("log")
	ids, bodies := make([]string, 1+a.random.IntN(3)), [][]byte{}
	for i := range ids {
		id, body := appends.newValue(a, 6000)
		ids[i], bodies = id, append(bodies, body)
	}
	if len(ids) == 1 {
		place, err := log.Append(ctx, bodies[0])
		appends.add(a, ids[0], uint64(place.Index), err)
		return
	}
	places, err := log.AppendBatch(ctx, bodies, client.AppendOptions{})
	if err != nil {
		places = make([]model.Appended, len(ids))
	}
	for i, id := range ids {
		appends.add(a, id, uint64(places[i].Index), err)
	}
}

// writeInSession writes from several goroutines for as long as a session lasts.
func (a *actor) writeInSession(puts *writes) {
	a.inSession(func(session *coord.Session, keep func() bool) {
		var writers sync.WaitGroup
		for range 3 {
			writer := a.fork()
			writers.Go(func() {
				for keep() && writer.pause(700*time.Millisecond) {
					writer.write(puts, session)
				}
			})
		}
		writers.Wait()
	})
}

// inSession opens a session, calls use, and closes it. use should return when keep returns false.
// After the faults a session is kept until the run ends, so that a key that it has leaked blocks
// others.
func (a *actor) inSession(use func(session *coord.Session, keep func() bool)) {
	ctx, cancel := a.callContext()
	defer cancel()
	ttl := pick(a.random, 2*time.Second, 4*time.Second, maxTTL)
	session, err := coord.NewSession(ctx, a.client, coord.SessionOptions{TTL: ttl})
	if err != nil {
		return
	}
	defer func() {
		if errors.Is(session.Err(), coord.ErrLost) {
			a.reached.add("session lost")
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = session.Close(ctx) // If it fails, the lease expires.
	}()
	key := fmt.Sprint("session/", session.ID())
	a.history.whenDeleted(key, func() {
		time.AfterFunc(leaseTolerance, func() {
			select {
			case <-session.Done():
			default:
				a.failf("%s: the keys of a session were deleted before it was done", a.name)
			}
		})
	})
	if _, err := session.PutWith(ctx, []byte(key), nil, model.PutOptions{Lease: session.ID()}); err != nil {
		return
	}
	closeAt := time.Now().Add(between(a.random, time.Second, 2*faultTime))
	use(session, func() bool {
		return a.ctx.Err() == nil && session.Err() == nil && (time.Now().Before(closeAt) || a.isCalm())
	})
}
