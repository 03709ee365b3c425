package joining

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/seedtag"
	"github.com/ledgerkv/ledgerkv/internal/node/admission"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// DNS may show new nodes only each other, and they would then form a second cluster. So a member looks up the
// seeds too (see isOnDuty), and calls the addresses that are not its members'. An empty node asks its callers like
// its seeds, and so finds the cluster (docs/internals/adr/0018).

// seedCalls is the members' side. Its rounds have their own goroutine, because the locator's can take too long.
type seedCalls struct {
	node *Joining
	wake chan struct{}
	// dueAt is the time of the next round. Ticker only.
	dueAt raft.Monotonic
	// relievedAt is the last tick at which this node heard from another that led the catalog. Ticker only.
	relievedAt uint64
	// members has the process that has answered at an address, as a member can have several. Rounds only.
	members map[string]memberProcess
}

type memberProcess struct {
	id      raft.NodeID
	process uint64
}

// interval leaves time for a second call before empty nodes form a cluster.
func (c *seedCalls) interval() time.Duration { return admission.BootstrapDelay(&c.node.Opts) / 3 }

// isOnDuty reports whether this node makes the calls: it leads the catalog, or has not heard from a leader for
// an interval. Empty nodes don't wait for an election, and a minority that has the data never wins one. Ticker.
func (c *seedCalls) isOnDuty(tick uint64, leader raft.NodeID) bool {
	n := c.node
	if leader == n.ID() {
		return true
	}
	c.relievedAt = max(c.relievedAt, n.Links.LastContact(leader))
	return tick >= c.relievedAt+uint64(c.interval()/n.Opts.TickInterval)
}

// tick asks for a round if one is due. leader is the result of Locator.reachedLeader. Ticker.
func (c *seedCalls) tick(tick uint64, leader raft.NodeID) {
	o := &c.node.Opts
	if !c.isOnDuty(tick, leader) {
		return
	}
	now := o.Clock.Monotonic()
	if now < c.dueAt || !slices.ContainsFunc(o.Seeds, isHostName) {
		return
	}
	c.dueAt = max(c.dueAt, now.Add(-c.interval()/2)).Add(c.interval()) // A late tick doesn't delay the next round.
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// round calls the unknown addresses of the seeds.
func (c *seedCalls) round(ctx context.Context) {
	n := c.node
	seeds := n.Join.resolve(ctx, n.Opts.Seeds)
	listed := addressesOf(slices.DeleteFunc(seeds, func(s resolvedSeed) bool { return !s.isResolved() }))
	maps.DeleteFunc(c.members, func(address string, m memberProcess) bool {
		return !slices.Contains(listed, address) || !c.isRunning(m)
	})
	unknown := slices.DeleteFunc(listed, func(address string) bool {
		_, known := c.members[address]
		return known
	})
	if len(unknown) == 0 {
		return
	}
	// A dead address must not delay the next round, but a query to a distant one takes up to five round trips.
	ctx, cancel := context.WithTimeout(ctx, max(c.interval(), 5*n.Links.LongestRoundTrip()))
	defer cancel()
	ctx = seedtag.NewContext(ctx, n.Opts.Seeds)
	for i, a := range n.Join.askAll(ctx, unknown, n.Join.locateQuery(), patience{}) {
		if a.Self || n.Join.isFromCluster(a) {
			c.members[unknown[i]] = memberProcess{a.Node, n.Roster.Get(a.Node).Process}
		} else if a.untrusted {
			n.identity.NoteUntrustedSeed(unknown[i], a.Text)
		}
	}
}

// isRunning reports whether a process is still there, so that its addresses can't have passed to an empty node.
func (c *seedCalls) isRunning(m memberProcess) bool {
	n := c.node
	return m.id == n.ID() || (n.Links.IsConnected(m.id) && n.Roster.Get(m.id).Process == m.process)
}

// locateQuery returns the query with which a member looks for other nodes. A node outside the cluster takes it for a
// probe, which changes nothing.
func (js *JoinState) locateQuery() joinQuery {
	q := joinQuery{Probe: true, Locate: true, Origin: js.node.split.origin()}
	if o := &js.node.Opts; o.Voters > 0 {
		q.Seeds = o.Seeds
	}
	return q
}

// callers are the members that have called this node while it had no cluster.
type callers struct {
	mu sync.Mutex
	// until has the time at which each address is forgotten, so that a cluster that is gone blocks no new one.
	until map[string]raft.Monotonic
}

// noteCaller remembers a member that has one of this node's seeds. A member with other seeds is of another service,
// and has only reached an address that was reused. Any goroutine.
func (js *JoinState) noteCaller(h transport.Hello, seeds []string) {
	n := js.node
	shared := slices.ContainsFunc(seeds, func(seed string) bool { return slices.Contains(n.Opts.Seeds, seed) })
	if !shared || !js.bootstrapsWithSeeds || h.Address == "" {
		return
	}
	js.rememberMember(h.Address)
}

// rememberMember makes an empty node ask an address like a seed, for a while. Any goroutine.
func (js *JoinState) rememberMember(address string) {
	n, c := js.node, &js.callers
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.until == nil || len(c.until) >= admission.MaxConflicts {
		c.until = map[string]raft.Monotonic{}
	}
	c.until[address] = n.Opts.Clock.Monotonic().Add(admission.CallerMemory(&n.Opts))
}

func (c *callers) forget(address string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.until, address)
}

// addresses returns the addresses of the recent callers, in no order.
func (c *callers) addresses(now raft.Monotonic) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.until, func(_ string, until raft.Monotonic) bool { return until <= now })
	return slices.Collect(maps.Keys(c.until))
}
