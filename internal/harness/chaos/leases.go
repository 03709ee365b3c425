package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/harness/chaos/process"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// endsWithin is how much later than its TTL a lease may end, beside the time without a leader.
	endsWithin = time.Second
	// rounding: the store counts whole milliseconds.
	rounding = time.Millisecond
)

// hold holds one lease with a key after the other. Each is renewed for a while, or never, and then
// left to itself.
func (w *workload) hold(c *client.Client, clock *leaseClock, id int) {
	for n := 0; w.ctx.Err() == nil; n++ {
		h := &holder{workload: w, client: c, clock: clock, key: fmt.Appendf(nil, "leased/%d/%d", id, n), ttl: time.Second + rand.N(2*time.Second)}
		if h.begin() {
			renewals := rand.IntN(8) * rand.IntN(2)
			for range renewals {
				if w.rest(h.ttl / 3); w.ctx.Err() == nil {
					h.renew()
				}
			}
			h.leave(renewals > 0)
		}
		w.rest(maxPause)
	}
}

// holder is who holds a lease.
type holder struct {
	*workload
	client *client.Client
	clock  *leaseClock
	key    []byte
	ttl    time.Duration
	lease  client.LeaseID
	// promised is until when the lease lives at least: its TTL, counted from before the last call that
	// gave it and was answered.
	promised time.Duration
}

// begin makes a lease with a key.
func (h *holder) begin() (ok bool) {
	ctx, cancel := call()
	defer cancel()
	began := h.rec.Now()
	var err error
	if h.lease, err = h.client.Grant(ctx, h.ttl); !h.counted(leasing, err) {
		return false
	}
	h.promised = began + h.ttl - rounding
	_, err = h.client.PutWith(ctx, h.key, nil, client.PutOptions{Lease: h.lease})
	h.missing(err)
	return err == nil
}

// renew gives the lease its TTL again.
func (h *holder) renew() {
	ctx, cancel := call()
	defer cancel()
	began := h.rec.Now()
	err := h.client.KeepAlive(ctx, h.lease)
	if !h.missing(err) && h.counted(leasing, err) {
		h.promised = began + h.ttl - rounding
	}
}

// missing says whether an answer is that there is no such lease. It may not come before the time
// that was promised is over.
func (h *holder) missing(err error) bool {
	now := h.rec.Now()
	if !errors.Is(err, model.ErrLeaseNotFound) {
		return false
	}
	if now < h.promised {
		h.tally.violate(fmt.Sprintf("leases end no earlier than promised: at %v lease %d of %s is gone, and had until %v", now, h.lease, h.key, h.promised))
	}
	return true
}

// leave watches the lease end by itself.
func (h *holder) leave(renewed bool) {
	since, left := h.rec.Now(), h.ttl
	for ; h.ctx.Err() == nil; h.rest(beatEvery / 2) {
		passed, asked := h.clock.passed(since), h.rec.Now()
		ctx, cancel := call()
		status, err := h.client.LeaseStatus(ctx, h.lease)
		cancel()
		switch {
		case h.missing(err):
			return
		case err != nil:
		case len(status.Keys) != 1:
			h.tally.violate(fmt.Sprintf("a key lives as long as its lease: lease %d has %q, expected %s", h.lease, status.Keys, h.key))
			return
		case status.Left > left && !renewed:
			h.tally.violate(fmt.Sprintf("nothing but a renewal gives a lease more time: lease %d of %s had %v left, and has %v", h.lease, h.key, left, status.Left))
		case status.Left > left: // an attempt at a renewal has arrived late
			since = asked
		case passed > h.ttl+endsWithin:
			h.tally.violate(fmt.Sprintf("leases end in time: at %v lease %d of %s is there, with a TTL of %v, and leaders have counted %v since %v", asked, h.lease, h.key, h.ttl, passed, since))
			return
		}
		if err == nil {
			left = status.Left
		}
	}
}

// leaseClock finds out how much time has passed for leases. Time without a leader does not count
// for them, and what a leader has counted is lost if it could not commit it. Seen from here, time
// has passed for certain between two writes if the same leader has committed both and some more:
// the leader adds an entry to the log every 200 ms, which says how late it is, unless the last one
// is still under way. A leader does not count a stall, so the writes also have to be on time.
type leaseClock struct {
	*workload
	client *client.Client

	mu    sync.Mutex
	beats []beat
}

// beat is a write that was begun at a time. term is that of the leader after it, 0 if that is not
// certain or the write was not acknowledged.
type beat struct {
	at   time.Duration
	term uint64
}

const (
	// beatEvery is longer than it takes the leader to add the next entry.
	beatEvery = 250 * time.Millisecond
	// beatLate is the time between two writes from which the leader may have seen a stall.
	beatLate = 400 * time.Millisecond
	// started is after how many writes a leader certainly counts the time, and committed how many more
	// make sure that it has committed what it had counted.
	started, committed = 2, 4
)

// run writes until the run ends. It has a lease all the time, so that the clock does not stand
// still.
func (l *leaseClock) run() {
	for granted := false; !granted && l.ctx.Err() == nil; {
		ctx, cancel := call()
		_, err := l.client.Grant(ctx, time.Hour)
		cancel()
		granted = l.counted(leasing, err)
	}
	for l.ctx.Err() == nil {
		b := beat{at: l.rec.Now()}
		ctx, cancel := call()
		if _, err := l.client.Put(ctx, []byte("beat"), nil); err == nil {
			b.term = l.term(ctx)
		}
		cancel()
		l.mu.Lock()
		l.beats = append(l.beats, b)
		l.mu.Unlock()
		l.rest(beatEvery)
	}
}

// term is that of the store's leader, 0 if it is not certain: as any two nodes know each leader
// that was elected, two have to agree.
func (l *leaseClock) term(ctx context.Context) (term uint64) {
	ctx, cancel := context.WithTimeout(ctx, beatEvery/2)
	defer cancel()
	nodes, _ := l.client.Status(ctx) // who does not answer is missing
	agree, leads := 0, false
	for _, n := range nodes {
		for _, g := range n.Groups {
			if g.Name != process.StoreGroup {
				continue
			}
			if term != 0 && g.Term != term {
				return 0
			}
			term, leads = g.Term, leads || g.Ready
			agree++
		}
	}
	if agree < 2 || !leads {
		return 0
	}
	return term
}

// passed is how much time has certainly passed for leases that had their TTL at a time.
func (l *leaseClock) passed(since time.Duration) (sum time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := len(l.beats) - 2 - committed; i >= started && l.beats[i].at >= since; i-- {
		term := l.beats[i].term
		other := func(b beat) bool { return b.term != term }
		late := func(j int) bool { return l.beats[j+1].at-l.beats[j].at >= beatLate }
		if late(i-1) || late(i) || late(i+1) {
			continue
		}
		if term != 0 && !slices.ContainsFunc(l.beats[i-started:i+2+committed], other) {
			sum += l.beats[i+1].at - l.beats[i].at
		}
	}
	return sum
}

// endLeases ends the leases that nobody holds any more, so that the store is at rest.
func endLeases(ctx context.Context, c *client.Client) error {
	for {
		leases, err := c.Leases(ctx)
		if err == nil && len(leases) == 0 {
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("ending the leases at the end: %w (last: %d, %w)", ctx.Err(), len(leases), err)
		}
		for _, l := range leases {
			_ = c.Revoke(ctx, l.ID) // what became of it is seen above
		}
	}
}
