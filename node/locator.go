package node

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// locator finds the cluster again after nodes have moved, or after the cluster has forgotten this node, and has
// changed addresses recorded (docs/internals/adr/0018). The ticker decides when a round is due. The rounds send
// queries, so they have their own goroutine; under Options.Manual, JoinRound runs them.
type locator struct {
	node *Node
	wake chan struct{}
	// pending is set while a round has work left, or a peer has connected since the last one.
	pending atomic.Bool
	// lost is set while the node has reached no leader for leaderlessTimeouts.
	lost atomic.Bool
	// doubted is set once a member has shown that it does not count this node as a member.
	doubted atomic.Bool
	// removed is set from when the leader says that an operator has removed the node until it has a leader again.
	removed atomic.Bool
	own     ownAddress
	calls   seedCalls

	// Ticker only: the leader and the catalog's version at the last look, and the last tick with a leader.
	leader  NodeID
	version uint64
	ledAt   uint64

	// Rounds only from here on. askAt is the time of the next search.
	askAt raft.Monotonic
	// named are the addresses in the last answers.
	named []string
	// returning asks to join again, or is nil. addedAt is the catalog's version that has the node again, or 0.
	returning *joiner
	addedAt   uint64
	moves     map[NodeID]*move
}

// leaderlessTimeouts is for how many ElectionTimeouts a node waits for a leader before it asks its seeds, and
// between two such searches. An ordinary election takes less.
const leaderlessTimeouts = 2

// standing is what the catalog's leader says about a caller.
type standing string

const (
	standingMember    standing = "member"
	standingForgotten standing = "forgotten" // it may join again
	standingRemoved   standing = "removed"
)

func newLocator(n *Node) *locator {
	now := n.opts.Clock.Monotonic()
	return &locator{
		node: n, wake: make(chan struct{}, 1), askAt: now, moves: map[NodeID]*move{},
		calls: seedCalls{node: n, wake: make(chan struct{}, 1), dueAt: now, members: map[string]memberProcess{}},
	}
}

func (l *locator) canAsk() bool {
	_, queries := l.node.transport.(transport.Querier)
	return queries
}

// start runs the rounds until the node is closed.
func (l *locator) start() {
	if !l.canAsk() {
		return
	}
	ctx := l.node.untilClosed()
	l.node.stopped.Go(func() { runRounds(ctx, l.wake, l.round) })
	l.node.stopped.Go(func() { runRounds(ctx, l.calls.wake, l.calls.round) })
	l.node.stopped.Go(func() { runRounds(ctx, l.node.split.wake, l.node.split.spread) })
}

func runRounds(ctx context.Context, wake <-chan struct{}, round func(context.Context)) {
	for {
		select {
		case <-wake:
			round(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// roundIfDue runs a round for a harness.
func (l *locator) roundIfDue() {
	select {
	case <-l.wake:
		l.round(context.Background())
	default:
	}
	select {
	case <-l.calls.wake:
		l.calls.round(context.Background())
	default:
	}
	select {
	case <-l.node.split.wake:
		l.node.split.spread(context.Background())
	default:
	}
}

// tick asks for a round if there is no leader, or an address may have changed. Ticker.
func (l *locator) tick(now uint64) {
	n := l.node
	timeout := uint64(n.opts.ElectionTimeout / n.opts.TickInterval)
	// With a coarser check, a leader's last call and its successor's first could be a whole foundingDelay apart.
	if now%max(1, timeout/4) == 0 && l.mayCall() {
		l.calls.tick(now, l.reachedLeader())
	}
	if now%max(1, timeout/2) != 0 || !l.canAsk() {
		return
	}
	n.split.tick()
	s := n.catalog.state()
	leader := l.reachedLeader()
	if leader != raft.None || !n.identity.isBound() {
		l.ledAt = now
		l.removed.Store(false)
	}
	l.lost.Store(now-l.ledAt >= leaderlessTimeouts*timeout)
	changed := leader != l.leader || s.Version != l.version
	l.leader = leader
	l.version = s.Version
	if changed || l.pending.Load() || l.searches() {
		select {
		case l.wake <- struct{}{}:
		default:
		}
	}
}

// reachedLeader returns the catalog's leader if this node is a member and connected to it, or else None. Without
// a catalog, the first group stands in for it. Any goroutine.
func (l *locator) reachedLeader() NodeID {
	n := l.node
	r := n.catalog.replica()
	if data := n.dataReplicas(); (r == nil || r.failed()) && len(data) > 0 {
		r = data[0]
	}
	if r == nil || !r.isMember() || r.status.removed.Load() {
		return raft.None
	}
	if self := n.catalog.state().Node(n.ID()); self != nil && self.Forgotten {
		return raft.None
	}
	if leader := r.roles.load().Leader; n.catalog.isConnected(leader) {
		return leader
	}
	return raft.None
}

func (l *locator) searches() bool { return (l.lost.Load() || l.doubted.Load()) && !l.removed.Load() }

// noteGreeting notes a member's hello. A spare that was cut off casts no votes, so nothing else may tell it that
// it was forgotten. Any goroutine.
func (l *locator) noteGreeting(h transport.Hello, countsAsMember bool) {
	if !countsAsMember && l.node.hasMember(h.Node) && l.node.catalog.isExtended() {
		l.doubted.Store(true)
	}
}

// mayCall reports whether new nodes could join this node's cluster instead of forming their own.
func (l *locator) mayCall() bool {
	n := l.node
	return n.opts.Voters > 0 && l.canAsk() && n.identity.isBound() && !l.removed.Load() && !l.isOver()
}

// isOver reports whether the node can't take part in its cluster again before a restart.
func (l *locator) isOver() bool {
	n := l.node
	return n.closeBegun.Load() || n.identity.timeline.superseded.Load() != nil || n.DirectoryLost() != nil
}

func (l *locator) round(ctx context.Context) {
	n := l.node
	l.pending.Store(false)
	if l.isOver() {
		return
	}
	l.finishReturn()
	returns := l.returning != nil && l.addedAt == 0 && !l.removed.Load()
	if returns || (l.searches() && n.opts.Clock.Monotonic() >= l.askAt) {
		l.search(ctx)
		l.askAt = n.opts.Clock.Monotonic().Add(leaderlessTimeouts * n.opts.ElectionTimeout)
	}
	if l.recordMoves(ctx) || (l.returning != nil && !l.removed.Load()) {
		l.pending.Store(true)
	}
}

// search asks the seeds and all known addresses where the members are. The query tells them where this node is.
func (l *locator) search(ctx context.Context) {
	n := l.node
	doubted := l.doubted.Swap(false)
	asked := l.addresses(ctx)
	anyMayBeDead := patience{func(string) bool { return true }, n.opts.ElectionTimeout}
	answers := n.join.askAll(ctx, asked, n.join.locateQuery(), anyMayBeDead)
	found := map[NodeID]string{}
	var verdict joinAnswer
	for i, a := range answers {
		l.noteSuccessor(asked[i], a)
		if !n.join.isFromCluster(a) {
			continue
		}
		maps.Copy(found, a.Members)
		maps.Copy(found, a.Addresses)
		if a.Standing != "" && a.Version >= verdict.Version {
			verdict = a
		}
	}
	for i, a := range answers {
		if n.join.isFromCluster(a) && a.Node != raft.None {
			found[a.Node] = asked[i]
		}
	}
	l.named = distinctAddresses(slices.Collect(maps.Values(found)))
	l.named = l.named[:min(len(l.named), maxSeedAddresses)]
	for id, address := range found {
		n.peers.hint(id, address)
	}
	switch verdict.Standing {
	case standingForgotten:
		l.askToReturn(ctx, found)
	case standingMember:
		l.addedAt = verdict.Version
	case standingRemoved:
		l.removed.Store(true)
		if l.returning != nil {
			n.join.status.Store(new(fmt.Errorf("%w: %s %w", ErrJoinRefused, n.ID(), catalog.ErrRemoved)))
		}
	default:
		if doubted && l.reachedLeader() != n.ID() {
			l.doubted.Store(true)
		}
	}
}

// addresses returns all addresses at which another member may be.
func (l *locator) addresses(ctx context.Context) []string {
	n := l.node
	all := slices.Concat(addressesOf(n.join.resolve(ctx, n.opts.Seeds)), l.named)
	for _, p := range n.opts.Peers {
		all = append(all, p.Address)
	}
	for _, p := range n.peers.table.Load().order {
		all = append(all, p.addresses...)
	}
	for _, r := range n.replicas() { // A node that knows that it was removed has no peers.
		for _, m := range r.configuration.Load().Configuration.Members {
			all = append(all, m.Address)
		}
	}
	return slices.DeleteFunc(distinctAddresses(all), n.join.isOwnAddress)
}

// noteSuccessor keeps this node out of elections if its cluster was restored or recovered. Otherwise the old
// members could find each other through the seeds of the new ones, and elect a second leader.
func (l *locator) noteSuccessor(address string, a joinAnswer) {
	n := l.node
	mine := n.identity.clusterFile()
	if a.Restored == nil || a.Restored.Timeline <= mine.IgnoredTimeline ||
		slices.Index(a.Cluster, mine.ID.String()) < 1 {
		return
	}
	n.identity.noteConflict(transport.Hello{Node: a.Node}, true, successorConflict,
		"the node at "+address, a.Cluster[0], n.ID(), rejoinAdvice)
}

// askToReturn runs a round of joining for a forgotten node.
func (l *locator) askToReturn(ctx context.Context, members map[NodeID]string) {
	n := l.node
	if l.returning == nil {
		if !n.join.status.CompareAndSwap(nil, new(errNotAsked)) {
			return // Its first join has not ended, and asks for the same.
		}
		n.opts.Logger.Info("the cluster has forgotten this node, which joins again with its data")
		l.returning = newJoiner(n)
	}
	l.addedAt = 0
	for _, id := range slices.Sorted(maps.Keys(members)) {
		l.returning.members[id.Name()] = members[id]
	}
	if ended := l.returning.askToJoin(ctx); ended {
		l.removed.Store(true)
	}
}

// finishReturn ends a return once the node has its role again. Until it has applied addedAt, its catalog may be the
// one from before it was forgotten.
func (l *locator) finishReturn() {
	n := l.node
	if l.returning == nil || l.addedAt == 0 || n.catalog.state().Version < l.addedAt || n.join.awaitedRole() != "" {
		return
	}
	n.opts.Logger.Info("this node has joined the cluster again")
	n.join.status.Store(nil)
	l.returning = nil
}

// answer tells a node of this cluster where the members are, and what the catalog says about it. Any goroutine.
func (l *locator) answer(h transport.Hello, q *joinQuery) joinAnswer {
	n := l.node
	a := joinAnswer{Addresses: map[NodeID]string{}, Consent: l.consent(q.Moves)}
	for _, p := range n.peers.table.Load().order {
		// An address without a connection may be out of date, and must not push out a newer one.
		switch x := n.knownNodes.get(p.id); {
		case !x.answered || p.id == h.Node:
		case x.at != "":
			a.Addresses[p.id] = x.at
		case x.address != "":
			a.Addresses[p.id] = x.address
		}
	}
	if own := n.catalog.replica(); own != nil && own.roles.load().Ready {
		s := n.catalog.state()
		a.Standing = standingOf(s, h)
		a.Version = s.Version
	}
	return a
}

// standingOf returns a caller's standing, or "" if the catalog has never heard of it.
func standingOf(s *catalog.State, h transport.Hello) standing {
	switch x := s.Node(h.Node); {
	case x == nil && s.Automatic() && s.MayHaveForgotten():
		return standingForgotten
	case x == nil:
		return ""
	case x.Directory != h.Directory:
		return standingRemoved
	case x.Forgotten:
		return standingForgotten
	case x.Role == catalog.Removed:
		return standingRemoved
	}
	return standingMember
}
