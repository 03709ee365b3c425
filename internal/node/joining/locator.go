package joining

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/node/admission"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Locator finds the cluster again after nodes have moved, or after the cluster has forgotten this node, and has
// changed addresses recorded (docs/internals/adr/0018). The ticker decides when a round is due. The rounds send
// queries, so they have their own goroutine; under Options.Manual, Joining.Round runs them.
type Locator struct {
	node *Joining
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
	leader  raft.NodeID
	version uint64
	ledAt   uint64

	// Rounds only from here on. askAt is the time of the next search.
	askAt raft.Monotonic
	// named are the addresses in the last answers.
	named []string
	// returning asks to join again, or is nil. addedAt is the catalog's version that has the node again, or 0.
	returning *joiner
	addedAt   uint64
	moves     map[raft.NodeID]*move
}

// leaderlessTimeouts is for how many ElectionTimeouts a node waits for a leader before it asks its seeds, and
// between two such searches. An ordinary election takes less.
const leaderlessTimeouts = 2

// catalogEntry is what the catalog's leader says about a caller.
type catalogEntry string

const (
	listedAsMember     catalogEntry = "member"
	forgottenByCatalog catalogEntry = "forgotten" // it may join again
	listedAsRemoved    catalogEntry = "removed"
)

func newLocator(n *Joining) *Locator {
	now := n.Opts.Clock.Monotonic()
	return &Locator{
		node: n, wake: make(chan struct{}, 1), askAt: now, moves: map[raft.NodeID]*move{},
		calls: seedCalls{node: n, wake: make(chan struct{}, 1), dueAt: now, members: map[string]memberProcess{}},
	}
}

func (l *Locator) canAsk() bool {
	_, queries := l.node.Links.Transport.(transport.Querier)
	return queries
}

// Start runs the rounds until the node is closed.
func (l *Locator) Start() {
	if !l.canAsk() {
		return
	}
	ctx := l.node.UntilClosed()
	l.node.Background(func() { runRounds(ctx, l.wake, l.round) })
	l.node.Background(func() { runRounds(ctx, l.calls.wake, l.calls.round) })
	l.node.Background(func() { runRounds(ctx, l.node.split.wake, l.node.split.spread) })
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

// roundIfDue runs the rounds that are due, for a harness.
func (l *Locator) roundIfDue() {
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

// Tick asks for a round if there is no leader, or an address may have changed. Ticker.
func (l *Locator) Tick(now uint64) {
	n := l.node
	timeout := uint64(n.Opts.ElectionTimeout / n.Opts.TickInterval)
	// With a coarser check, a leader's last call and its successor's first could be a whole BootstrapDelay apart.
	if now%max(1, timeout/4) == 0 && l.mayCall() {
		l.calls.tick(now, l.reachedLeader())
	}
	if now%max(1, timeout/2) != 0 || !l.canAsk() {
		return
	}
	n.split.tick()
	s := n.catalog.State()
	leader := l.reachedLeader()
	if leader != raft.None || !n.identity.IsBound() {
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
func (l *Locator) reachedLeader() raft.NodeID {
	n := l.node
	r := n.catalog.Replica()
	if data := n.DataReplicas(); (r == nil || r.Failed()) && len(data) > 0 {
		r = data[0]
	}
	if r == nil || !r.IsMember() || r.IsRemoved() {
		return raft.None
	}
	if self := n.catalog.State().Node(n.ID()); self != nil && self.Forgotten {
		return raft.None
	}
	if leader := r.Role().Leader; n.Links.IsConnected(leader) {
		return leader
	}
	return raft.None
}

func (l *Locator) searches() bool { return (l.lost.Load() || l.doubted.Load()) && !l.removed.Load() }

// NoteGreeting notes a member's hello. A spare that was cut off casts no votes, so nothing else may tell it that
// it was forgotten. Any goroutine.
func (l *Locator) NoteGreeting(h transport.Hello, countsAsMember bool) {
	if !countsAsMember && l.node.identity.HasMember(h.Node) && l.node.catalog.IsExtended() {
		l.doubted.Store(true)
	}
}

// NoteAdmitted asks for a round after a peer has connected, because its address may have changed. Any goroutine.
func (l *Locator) NoteAdmitted() { l.pending.Store(true) }

// NoteOwnAddress takes this node's address in the catalog. Any goroutine.
func (l *Locator) NoteOwnAddress(address string) { l.own.noteRecorded(address) }

// mayCall reports whether new nodes could join this node's cluster instead of forming their own.
func (l *Locator) mayCall() bool {
	n := l.node
	return n.Opts.Voters > 0 && l.canAsk() && n.identity.IsBound() && !l.removed.Load() && !l.isOver()
}

// isOver reports whether the node can't take part in its cluster again before a restart.
func (l *Locator) isOver() bool {
	n := l.node
	return n.IsClosing() || n.identity.Superseded.Load() != nil || n.DirectoryLost() != nil
}

func (l *Locator) round(ctx context.Context) {
	n := l.node
	l.pending.Store(false)
	if l.isOver() {
		return
	}
	l.finishReturn()
	returns := l.returning != nil && l.addedAt == 0 && !l.removed.Load()
	if returns || (l.searches() && n.Opts.Clock.Monotonic() >= l.askAt) {
		l.search(ctx)
		l.askAt = n.Opts.Clock.Monotonic().Add(leaderlessTimeouts * n.Opts.ElectionTimeout)
	}
	if l.recordMoves(ctx) || (l.returning != nil && !l.removed.Load()) {
		l.pending.Store(true)
	}
}

// search asks the seeds and all known addresses where the members are. The query tells them where this node is.
func (l *Locator) search(ctx context.Context) {
	n := l.node
	doubted := l.doubted.Swap(false)
	asked := l.addresses(ctx)
	anyMayBeDead := patience{func(string) bool { return true }, n.Opts.ElectionTimeout}
	answers := n.Join.askAll(ctx, asked, n.Join.locateQuery(), anyMayBeDead)
	found := map[raft.NodeID]string{}
	var verdict joinAnswer
	for i, a := range answers {
		l.noteSuccessor(asked[i], a)
		if !n.Join.isFromCluster(a) {
			continue
		}
		maps.Copy(found, a.Members)
		maps.Copy(found, a.Addresses)
		if a.Entry != "" && a.Version >= verdict.Version {
			verdict = a
		}
	}
	for i, a := range answers {
		if n.Join.isFromCluster(a) && a.Node != raft.None {
			found[a.Node] = asked[i]
		}
	}
	l.named = distinctAddresses(slices.Collect(maps.Values(found)))
	l.named = l.named[:min(len(l.named), maxSeedAddresses)]
	for id, address := range found {
		n.Links.Hint(id, address)
	}
	switch verdict.Entry {
	case forgottenByCatalog:
		l.askToReturn(ctx, found)
	case listedAsMember:
		l.addedAt = verdict.Version
	case listedAsRemoved:
		l.removed.Store(true)
		if l.returning != nil {
			n.Join.status.Store(new(fmt.Errorf("%w: %s %w", config.ErrJoinRefused, n.ID(), catalog.ErrRemoved)))
		}
	default:
		if doubted && l.reachedLeader() != n.ID() {
			l.doubted.Store(true)
		}
	}
}

// addresses returns all addresses at which another member may be.
func (l *Locator) addresses(ctx context.Context) []string {
	n := l.node
	all := slices.Concat(addressesOf(n.Join.resolve(ctx, n.Opts.Seeds)), l.named)
	for _, p := range n.Opts.Peers {
		all = append(all, p.Address)
	}
	all = append(all, n.Links.DialedAddresses()...)
	for _, r := range n.Replicas() { // A node that knows that it was removed has no peers.
		for _, m := range r.Members().Configuration.Members {
			all = append(all, m.Address)
		}
	}
	return slices.DeleteFunc(distinctAddresses(all), n.Join.isOwnAddress)
}

// noteSuccessor keeps this node out of elections if its cluster was restored or recovered. Otherwise the old
// members could find each other through the seeds of the new ones, and elect a second leader.
func (l *Locator) noteSuccessor(address string, a joinAnswer) {
	n := l.node
	mine := n.identity.ClusterFile()
	if a.Restored == nil || a.Restored.Timeline <= mine.IgnoredTimeline ||
		slices.Index(a.Cluster, mine.ID.String()) < 1 {
		return
	}
	n.identity.NoteConflict(transport.Hello{Node: a.Node}, true, admission.SuccessorConflict,
		"the node at "+address, a.Cluster[0], n.ID(), admission.RejoinAdvice)
}

// askToReturn runs a round of joining for a forgotten node.
func (l *Locator) askToReturn(ctx context.Context, members map[raft.NodeID]string) {
	n := l.node
	if l.returning == nil {
		if !n.Join.status.CompareAndSwap(nil, new(errNotAsked)) {
			return // Its first join has not ended, and asks for the same.
		}
		n.Opts.Logger.Info("the cluster has forgotten this node, which joins again with its data")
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
func (l *Locator) finishReturn() {
	n := l.node
	if l.returning == nil || l.addedAt == 0 || n.catalog.State().Version < l.addedAt || n.Join.awaitedRole() != "" {
		return
	}
	n.Opts.Logger.Info("this node has joined the cluster again")
	n.Join.status.Store(nil)
	l.returning = nil
}

// answer tells a node of this cluster where the members are, and what the catalog says about it. Any goroutine.
func (l *Locator) answer(h transport.Hello, q *joinQuery) joinAnswer {
	n := l.node
	a := joinAnswer{Addresses: map[raft.NodeID]string{}, Consent: l.consent(q.Moves)}
	for _, id := range n.Links.PeerIDs() {
		// An address without a connection may be out of date, and must not push out a newer one.
		switch x := n.Roster.Get(id); {
		case !x.Answered || id == h.Node:
		case x.At != "":
			a.Addresses[id] = x.At
		case x.Address != "":
			a.Addresses[id] = x.Address
		}
	}
	if own := n.catalog.Replica(); own != nil && own.Role().Ready {
		s := n.catalog.State()
		a.Entry = catalogEntryOf(s, h)
		a.Version = s.Version
	}
	return a
}

// catalogEntryOf returns what the catalog says about a caller, or "" if the catalog has never heard of it.
func catalogEntryOf(s *catalog.State, h transport.Hello) catalogEntry {
	switch x := s.Node(h.Node); {
	case x == nil && s.Automatic() && s.MayHaveForgotten():
		return forgottenByCatalog
	case x == nil:
		return ""
	case x.Directory != h.Directory:
		return listedAsRemoved
	case x.Forgotten:
		return forgottenByCatalog
	case x.Role == catalog.Removed:
		return listedAsRemoved
	}
	return listedAsMember
}
