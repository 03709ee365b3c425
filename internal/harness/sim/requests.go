package sim

import (
	"errors"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc/retry"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// ownRequest is a request that the simulator sends itself, not through a client: a write, or a read
// (see submitRoundRead).
type ownRequest struct {
	world  *World
	group  int
	op     operation
	host   *host
	life   int
	wait   wait
	again  time.Duration // the next attempt
	served bool
	err    error // of the last attempt that failed
	// size is the length of the value to write, in bytes; 0 for a random one.
	size int
}

const (
	// servedWithin is how soon a healed group with a leader has to complete a write.
	servedWithin = 10 * electionTimeout
	// ownRequestEvery is the pause between two attempts.
	ownRequestEvery = 50 * time.Millisecond
)

// ownRequests returns a write for each group. A healed group has to complete it, because a leader
// that refuses all writes does not count as progress.
func (w *World) ownRequests() []*ownRequest {
	var all []*ownRequest
	for at := range groupCount {
		all = append(all, &ownRequest{world: w, group: at})
	}
	return all
}

// served polls and retries requests, and reports whether all of them have succeeded.
func (w *World) served(ownRequests []*ownRequest, hosts []*host) bool {
	all := true
	for _, d := range ownRequests {
		if d.asked() {
			d.poll()
		}
		if leader := w.leader(hosts, d.group); !d.asked() && !d.served && leader != nil && w.Now() >= d.again {
			d.ask(leader)
		}
		all = all && d.served
	}
	return all
}

// burst sends a node many writes at once, each as a separate client. The store gets only a few,
// because the checker has to infer the outcome of each from the reads.
func (w *World) burst(l *host, at, many int) {
	if at == kvAt {
		many = min(many, 5)
	}
	for range many {
		if d := (&ownRequest{world: w, group: at}); d.ask(l) {
			l.ownRequests = append(l.ownRequests, d)
		}
	}
}

// ask sends a new write to a node. It reports whether a reply is pending.
func (d *ownRequest) ask(l *host) bool {
	author := d.world.clients[0]
	switch {
	case d.size > 0 && d.group == logAt:
		d.op = appendOf(author.paddedValue(d.size))
	case d.size > 0:
		d.op = putOf([]byte("large"), author.paddedValue(d.size))
	case d.group == logAt:
		d.op = author.append()
	default:
		d.op = author.put()
	}
	if d.group == logAt && d.world.Plan.Acks {
		d.op.ack = node.AckAll // a voter that does not answer must not hold it up
	}
	return d.submit(l)
}

// submitRoundRead sends a leader a read that needs a read round.
func (w *World) submitRoundRead(l *host, at int) {
	asker := w.clients[0]
	d := &ownRequest{world: w, group: at, op: asker.lookup(asker.key(), model.Linearizable, model.Latest)}
	d.op.rules = retry.Request{}
	if at == logAt {
		d.op = asker.entry(l.groups[at].Committed() + 1)
	}
	if d.submit(l) {
		l.ownRequests = append(l.ownRequests, d)
	}
}

// submit hands the operation to a node. It reports whether a reply is pending.
func (d *ownRequest) submit(l *host) bool {
	w := d.world
	w.callers++
	d.op.id = w.history.Invoke(len(w.clients)+w.callers, int64(w.Now()), d.op.request)
	d.host, d.life, d.wait = l, l.life, d.op.submit(l)
	if d.wait.err != nil {
		d.fail(d.wait.err)
	}
	return d.asked()
}

// asked reports whether a reply is pending.
func (d *ownRequest) asked() bool { return d.wait.pending != nil || d.wait.admission != nil }

// poll checks for the outcome of the request, and reports whether it is known.
func (d *ownRequest) poll() bool {
	r, known := d.op.finish(d.host, &d.wait)
	switch {
	case known && r.err == nil:
		d.served, d.wait = true, wait{}
		d.world.history.Return(d.op.id, int64(d.world.Now()), r.result)
	case known:
		d.fail(r.err)
	case d.host.life != d.life:
		d.fail(errBroken)
	}
	return !d.asked()
}

// fail ends a request that failed or whose outcome is uncertain.
func (d *ownRequest) fail(err error) {
	w := d.world
	d.wait, d.again = wait{}, w.Now()+ownRequestEvery
	d.err = err
	d.served = d.served || errors.Is(err, model.ErrQuota) // the group has decided on it
	if d.op.body == nil || wasNotExecuted(err) {
		w.history.Fail(d.op.id, int64(w.Now()))
	} else {
		w.history.Lose(d.op.id, int64(w.Now()))
	}
}

// wasNotExecuted reports whether an error shows that a write has no effect.
func wasNotExecuted(err error) bool {
	if errors.Is(err, node.ErrUncertain) {
		return false // That of a forwarded write may wrap any of the errors below.
	}
	if answer, ok := errors.AsType[*rpc.Error](err); ok {
		return answer.Code == rpc.CodeDenied
	}
	return errors.As(err, new(*raft.NotLeaderError)) || errors.As(err, new(*model.InvalidError)) ||
		errors.Is(err, node.ErrBusy) || errors.Is(err, node.ErrDiskFull)
}
