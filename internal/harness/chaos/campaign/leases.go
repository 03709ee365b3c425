package campaign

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
	// endsWithin is how long after its TTL a lease may expire, in addition to the time without a
	// leader.
	endsWithin = time.Second
	// rounding: the store counts whole milliseconds.
	rounding = time.Millisecond
)

// hold holds one lease with a key after another. Each is renewed for a while, or never, and then
// left to expire.
func (w *workload) hold(c *client.Client, clock *leaseClock, id int) {
	for n := 0; w.ctx.Err() == nil; n++ {
		h := &holder{
			workload: w,
			client:   c,
			clock:    clock,
			key:      fmt.Appendf(nil, "leased/%d/%d", id, n),
			ttl:      time.Second + rand.N(2*time.Second),
		}
		if h.begin() {
			renewals := rand.IntN(8) * rand.IntN(2)
			for range renewals {
				w.rest(h.ttl / 3)
				if w.ctx.Err() == nil {
					h.renew()
				}
			}
			h.leave(renewals > 0)
		}
		w.rest(maxPause)
	}
}

// holder is the client that holds a lease.
type holder struct {
	*workload
	client *client.Client
	clock  *leaseClock
	key    []byte
	ttl    time.Duration
	lease  model.LeaseID
	// promised is the earliest time at which the lease may expire: its TTL, counted from before the
	// last successful grant or renewal.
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

// renew returns the lease its TTL again.
func (h *holder) renew() {
	ctx, cancel := call()
	defer cancel()
	began := h.rec.Now()
	err := h.client.KeepAlive(ctx, h.lease)
	if !h.missing(err) && h.counted(leasing, err) {
		h.promised = began + h.ttl - rounding
	}
}

// missing reports whether err says that the lease does not exist. That is a violation before the
// promised time.
func (h *holder) missing(err error) bool {
	now := h.rec.Now()
	if !errors.Is(err, model.ErrLeaseNotFound) {
		return false
	}
	if now < h.promised {
		h.tally.violate(fmt.Sprintf(
			"leases end no earlier than promised: at %v lease %d of %s is gone, and had until %v",
			now, h.lease, h.key, h.promised))
	}
	return true
}

// leave waits for the lease to expire, and checks when it does.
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
			h.tally.violate(fmt.Sprintf("a key lives as long as its lease: lease %d has %q, expected %s",
				h.lease, status.Keys, h.key))
			return
		case status.Left > left && !renewed:
			h.tally.violate(fmt.Sprintf(
				"nothing but a renewal gives a lease more time: lease %d of %s had %v left, and has %v",
				h.lease, h.key, left, status.Left))
		case status.Left > left: // an attempt at a renewal has arrived late
			since = asked
		case passed > h.ttl+endsWithin:
			h.tally.violate(fmt.Sprintf("leases end in time: at %v lease %d of %s is there, with a TTL of %v, "+
				"and leaders have counted %v since %v", asked, h.lease, h.key, h.ttl, passed, since))
			return
		}
		if err == nil {
			left = status.Left
		}
	}
}

// leaseClock computes a lower bound of the time that has passed for leases. Time without a leader
// does not count for them, and a leader's count is lost if it could not commit it. The leader
// appends a clock entry within 200 ms of a write, unless the last one is in flight. So time has certainly
// passed between two writes if the same leader has committed both and a few more. A leader does not
// count a stall, so the writes also have to be on time.
type leaseClock struct {
	*workload
	client *client.Client

	mu    sync.Mutex
	beats []beat
}

// beat is a write with its start time. term is the leader's term after it, or 0 if that is not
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
	// started is the number of writes after which a leader certainly counts the time. committed is
	// the number of further writes after which it has certainly committed its count.
	started, committed = 2, 4
)

// run writes until the run ends. It always holds a lease, so that the lease clock keeps running.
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

// term returns the term of the store's leader, or 0 if it is not certain. Two nodes have to agree,
// because of any two nodes one knows of every elected leader.
func (l *leaseClock) term(ctx context.Context) (term uint64) {
	ctx, cancel := context.WithTimeout(ctx, beatEvery/2)
	defer cancel()
	nodes, _ := l.client.Status(ctx) // nodes that don't answer are left out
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

// passed returns how much time has certainly passed for leases that were renewed at since.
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

// endLeases revokes the abandoned leases, so that the store stops changing.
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
			_ = c.Revoke(ctx, l.ID) // the next listing shows the outcome
		}
	}
}
