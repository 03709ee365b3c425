package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/harness/sim/check"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// probe is an operation on one replica, which forwards it if it has to. It is never retried.
type probe struct {
	ownRequest
	name string
	// index is the entry of a write that has succeeded.
	index node.Index
}

// entryOverhead is an upper bound of the bytes that an operation adds to its body on a path.
const entryOverhead = 200

// start submits an operation to a replica.
func (n *networkRun) start(l *host, name string, op operation) *probe {
	op.anywhere = true
	p := &probe{name: fmt.Sprintf("%s at %s", name, l.id)}
	p.ownRequest = ownRequest{world: n.World, group: op.group, op: op}
	p.op.answer = func(out node.Proposed) check.Result {
		p.index = out.Index
		return op.answer(out)
	}
	n.clients[l.number].began = n.Now()
	n.written[op.group] += len(op.body) + entryOverhead
	if p.submit(l) {
		l.ownRequests = append(l.ownRequests, &p.ownRequest)
	}
	return p
}

// ended reports whether the probe has an outcome.
func (p *probe) ended() bool {
	if !p.asked() && !p.served && p.err == nil {
		p.poll() // a read that needs no round
	}
	return p.served || p.err != nil
}

// unserved names a probe that has not succeeded yet, or returns "". One that failed is a violation.
func (n *networkRun) unserved(probes []*probe) string {
	what := ""
	for _, p := range probes {
		if !p.ended() {
			what = p.name
		}
		if p.err != nil {
			n.violate(fmt.Errorf("availability: %s fails although a majority is connected: %w", p.name, p.err))
		}
	}
	return what
}

// queuedBy returns the bytes that probes queue. A forwarded write travels to the leader and back.
func queuedBy(probes []*probe) (bytes int) {
	for _, p := range probes {
		bytes += len(p.op.body) + entryOverhead
		if p.op.forwarded {
			bytes += len(p.op.body) + entryOverhead
		}
	}
	return bytes
}

// complete requires that probes succeed, and that all connected replicas apply them, in time.
func (n *networkRun) complete(probes []*probe, also ...func() string) error {
	var applied func() string
	return n.within(operationBound, queuedBy(probes), func() string {
		if what := n.unserved(probes); what != "" {
			return what
		}
		for _, missing := range also {
			if what := missing(); what != "" {
				return what
			}
		}
		// One slow disk can delay a probe for so long that later entries are committed, whose own time is not up yet.
		if slices.ContainsFunc(n.connected, func(l *host) bool { return l.slow.most > 0 }) {
			return n.unapplied(probes)
		}
		if applied == nil {
			applied = n.lagging()
		}
		return applied()
	})
}

// unapplied names a connected replica that has not applied one of the probes, or returns "".
func (n *networkRun) unapplied(probes []*probe) string {
	for _, p := range probes {
		for _, l := range n.connected {
			if !l.up() || l.groups[p.group].Applied() < p.index {
				return fmt.Sprintf("%s to apply %s", l.id, p.name)
			}
		}
	}
	return ""
}

// probeTTL is the TTL of the probes' leases, which are revoked long before it ends.
const probeTTL = 10 * time.Second

// serveAll requires every kind of operation of every connected replica.
func (n *networkRun) serveAll() error {
	var probes []*probe
	var watches []func() string
	for _, l := range n.connected {
		watch := n.watchPuts(l)
		defer watch.Close()
		watches = append(watches, watch.missing)
	}
	for _, l := range n.connected {
		c := n.clients[l.number]
		c.owner.grants++
		grant := kvmachine.AppendGrant(nil, c.probeLease(), probeTTL)
		probes = append(probes,
			n.start(l, "a put", putOf(fmt.Appendf(nil, "watched/%s", l.id), c.paddedValue(100))),
			n.start(l, "a linearizable read", c.lookup(c.key(), model.Linearizable, model.Latest)),
			n.start(l, "the grant of a lease", c.leaseOperation(grant, false, func(node.Proposed) {})))
	}
	if err := n.complete(probes, watches...); err != nil {
		return err
	}
	probes = nil
	for _, l := range n.connected {
		c := n.clients[l.number]
		stale := model.MaxStaleness(between(c.random, time.Millisecond, 2*time.Second))
		renew := kvmachine.AppendRenew(nil, c.probeLease())
		probes = append(probes,
			n.start(l, "a transaction", c.swap()),
			n.start(l, "a bounded-stale read", c.lookup(c.key(), stale, model.Latest)),
			n.start(l, "an append", appendOf(c.paddedValue(100))),
			n.start(l, "the renewal of a lease", c.leaseOperation(renew, true, func(node.Proposed) {})),
			n.start(l, "the revocation of a lease", c.revoke(c.probeLease())))
	}
	return n.complete(probes)
}

// probeLease is the ID of the client's latest lease.
func (c *client) probeLease() model.LeaseID {
	return model.LeaseID(c.number+1)<<32 | model.LeaseID(c.owner.grants)
}

// putWatch is a watch on one replica that expects a put from each connected one.
type putWatch struct {
	*kvmachine.Watcher
	host  *host
	left  int
	woken bool
}

func (n *networkRun) watchPuts(l *host) *putWatch {
	m, _ := l.store()
	x := &putWatch{host: l, left: len(n.connected), woken: true}
	opts := model.WatchOptions{From: []byte("watched/"), To: []byte("watched0"), Revision: m.Revision() + 1}
	x.Watcher = kvmachine.NewWatcher(l.groups[kvAt], opts, func() { x.woken = true })
	return x
}

// missing takes the events that were announced, and returns "" once all have arrived.
func (x *putWatch) missing() string {
	for x.woken {
		x.woken = false
		batch, ok, err := x.Next()
		if err != nil {
			x.host.world.violate(fmt.Errorf("availability: a watch at %s fails: %w", x.host.id, err))
			break
		}
		x.left -= len(batch.Events)
		x.woken = x.woken || ok
	}
	if x.left > 0 {
		return "the events of a watch at " + string(x.host.id)
	}
	return ""
}

// startWrites submits many writes to a group's leader at once. Each put has a key of its own.
func (n *networkRun) startWrites(at, count, size int) (probes []*probe) {
	l := n.leader(n.connected, at)
	c := n.clients[l.number]
	for i := range count {
		op := appendOf(c.paddedValue(size))
		if at == kvAt {
			op = putOf(fmt.Appendf(nil, "load/%d", i), op.body)
		}
		probes = append(probes, n.start(l, "one of many writes", op))
	}
	return probes
}

// lagging returns a function that names a connected replica that has not applied all that is
// committed now, or returns "".
func (n *networkRun) lagging() func() string {
	committed := n.laws.committed
	return func() string {
		for at := range groupCount {
			for _, l := range n.connected {
				if !l.up() || l.groups[at].Applied() < node.Index(len(committed[at])) {
					return fmt.Sprintf("%s to catch up in group %d", l.id, at+1)
				}
			}
		}
		return ""
	}
}
