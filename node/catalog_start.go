package node

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/codec"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file gives a cluster its catalog, and spreads the founding record (docs/internals/adr/0015).

const (
	// kindCluster is the kind of frame that carries a clusterMessage.
	kindCluster uint8 = 5
	// maxClusterMessages bounds the messages that wait in one queue. A sender repeats its question.
	maxClusterMessages = 2 * catalog.MaxNodes
	maxClusterMessage  = 64 << 10
)

// clusterMessage is a question for the founding record, which may propose one, or the answer.
type clusterMessage struct {
	from NodeID

	question bool
	// round is that of the proposal. An answer has it only if the sender agrees.
	round    uint64
	proposal proposal
	lineage  identity.Lineage
	founding *catalog.Founding
}

// proposal names a founding record: the committed members of a group.
type proposal struct {
	group  GroupID
	digest [16]byte
}

func (m *clusterMessage) code(c *codec.Coder) {
	codec.Flags(c, &m.question)
	codec.Uint(c, &m.round)
	codec.Uint(c, &m.proposal.group)
	codec.UUID(c, &m.proposal.digest)
	m.lineage.Code(c)
	codec.Optional(c, &m.founding)
}

// catalogStart is this node's own attempt to start the catalog.
type catalogStart struct {
	proposal proposal
	round    uint64
	agreed   []NodeID
	askAt    uint64
}

// restart forgets the answers so far.
func (s *catalogStart) restart(n *Node, p proposal) {
	*s = catalogStart{proposal: p, round: cmp.Or(s.round, n.boot>>1) + 1}
}

// receive queues a peer's message. Receiver.
func (c *catalogLoop) receive(from NodeID, head []byte) error {
	m := clusterMessage{from: from}
	if len(head) > maxClusterMessage || codec.Decode(head, m.code) != nil {
		return fmt.Errorf("a message about the cluster: %w", codec.ErrMalformed)
	}
	c.inbox.pushBelow(maxClusterMessages, m)
	c.loop.notify()
	return nil
}

func (c *catalogLoop) send(to NodeID, m clusterMessage) {
	n := c.node
	if p := n.peers.find(to); p != nil && n.hasLink(to) {
		m.lineage = n.identity.clusterFile().Lineage
		m.founding = n.identity.clusterFile().Catalog
		p.control.cluster.pushBelow(maxClusterMessages, transport.Frame{Kind: kindCluster, Head: codec.Encode(m.code)})
		p.control.clusterDue.Store(true)
		p.control.loop.notify()
	}
}

// sendClusterMessages sends what catalogLoop.send has queued.
func (l *link) sendClusterMessages() {
	if !l.clusterDue.Swap(false) {
		return
	}
	if frames := l.cluster.take(); len(frames) > 0 {
		_ = l.node.transport.Send(l.peer, l.class, frames)
	}
}

// startCatalog answers the peers, and takes the next step toward an open replica of the catalog.
func (c *catalogLoop) startCatalog() {
	n := c.node
	lowest, founding, mine := c.view()
	if mine != c.start.proposal {
		c.start.restart(n, mine)
	}
	for _, m := range c.inbox.take() {
		c.handle(m)
	}
	switch {
	case c.replica() != nil:
	case n.identity.hasCatalog():
		// A node that has opened no group changes nothing at first, as its settings may be wrong.
		if len(n.dataReplicas()) > 0 || len(n.identity.heldGroups()) == 0 || c.reached(c.openingEnds()) {
			c.withFiles(func() error { return c.withGroupsLocked(c.openCatalog) })
		}
	case founding != nil && lowest.roles.load().Ready && !c.isOutsideLowerGroup(lowest):
		c.propose(founding)
	case n.identity.isBound() || lowest != nil:
		c.ask(clusterMessage{question: true})
	}
}

// isOutsideLowerGroup reports whether a group with a lower ID may run without this node. Its leader starts the
// catalog. The two groups may share no member that could object to a second one.
func (c *catalogLoop) isOutsideLowerGroup(own *replica) bool {
	return slices.ContainsFunc(c.node.dataReplicas(), func(r *replica) bool {
		return r.opts.ID < own.opts.ID && !r.isMember() && !r.life.dormant.Load()
	})
}

func (r *replica) runsAsMember() bool { return r.isMember() && r.progress.synced.Load() > 0 }

// view returns the lowest running group of which this node is a member, and the founding record that it yields.
// The record is nil, and the digest zero, while the members are changing.
func (c *catalogLoop) view() (lowest *replica, f *catalog.Founding, p proposal) {
	n := c.node
	replicas := n.dataReplicas()
	i := slices.IndexFunc(replicas, (*replica).runsAsMember)
	if n.identity.hasCatalog() || i < 0 {
		return nil, nil, proposal{group: math.MaxUint64}
	}
	lowest = replicas[i]
	p.group = lowest.opts.ID
	active, settled := lowest.settledMembers()
	if !settled || len(active.Configuration.Members) > catalog.MaxNodes {
		return lowest, nil, p
	}
	f = &catalog.Founding{Members: active.Configuration.Clone()}
	for i := range f.Members.Members {
		m := &f.Members.Members[i]
		m.Address = n.addressOf(*m)
		m.Directory = cmp.Or(m.Directory, n.knownNodes.get(m.ID).directory)
		if m.Directory == [16]byte{} {
			return lowest, nil, p
		}
	}
	p.digest = ClusterID(fmt.Sprintf("%s %q", identity.Of(f.Members, 0), f.Members.Voters()))
	return lowest, f, p
}

func (c *catalogLoop) handle(m clusterMessage) {
	n := c.node
	mine := n.identity.clusterFile().ID
	switch {
	case !mine.IsZero() && !m.lineage.ID.IsZero() && mine != m.lineage.ID:
		// The two have connected before either had an ID.
		for _, class := range transport.Classes {
			n.transport.Disconnect(m.from, class, ErrOtherCluster)
		}
	case m.question:
		var answer clusterMessage
		if m.round != 0 && !n.identity.hasCatalog() &&
			(m.proposal == c.start.proposal || m.proposal.group < c.start.proposal.group) {
			answer.round = m.round
			if m.proposal != c.start.proposal {
				c.start.restart(n, c.start.proposal)
			}
		}
		if answer.round != 0 || n.identity.hasCatalog() {
			c.send(m.from, answer)
		}
	case m.founding != nil:
		if !n.identity.hasCatalog() && !m.lineage.ID.IsZero() && (mine == m.lineage.ID || n.hasMember(m.from)) {
			c.withFiles(func() error { return c.adoptCatalog(m.lineage, m.founding) })
		}
	case mine.IsZero() && !m.lineage.ID.IsZero(): // Its handshake has not bound this node, which must not derive an ID.
		if n.hasMember(m.from) {
			c.withFiles(func() error { return n.identity.bindInTimeline(m.lineage) })
		}
	case m.round == c.start.round && !slices.Contains(c.start.agreed, m.from):
		c.start.agreed = append(c.start.agreed, m.from)
	}
}

// ask repeats a question to all peers.
func (c *catalogLoop) ask(m clusterMessage) {
	peers := c.node.peers.table.Load().order
	if len(peers) == 0 || !c.reached(c.start.askAt) {
		return
	}
	for _, p := range peers {
		c.send(p.id, m)
	}
	c.start.askAt = c.after(c.node.opts.HeartbeatInterval)
	c.wakeBy(c.start.askAt)
}

// propose starts the catalog once all members of all groups agree.
func (c *catalogLoop) propose(f *catalog.Founding) {
	n := c.node
	// A group that is not open yet may have more members. One that stays closed is given up on.
	if len(n.dataReplicas()) < len(n.identity.heldGroups()) && !c.reached(c.openingEnds()) {
		return
	}
	for _, r := range n.dataReplicas() {
		missing := func(m raft.Member) bool { return m.ID != n.ID() && !slices.Contains(c.start.agreed, m.ID) }
		if r.runsAsMember() && slices.ContainsFunc(r.configuration.Load().Configuration.Members, missing) {
			c.ask(clusterMessage{question: true, round: c.start.round, proposal: c.start.proposal})
			return
		}
	}
	lineage := n.identity.clusterFile().Lineage
	if lineage.ID.IsZero() {
		lineage.ID = identity.Of(f.Members, n.identity.timeline.current())
	}
	if !lineage.Matches(n.identity.home.expected) {
		n.identity.stopReplicas(n.identity.checkBind(lineage))
		return
	}
	c.withFiles(func() error {
		if len(c.start.agreed) > 0 || c.wanted.Load() || len(n.identity.clusterFile().Groups) > 0 {
			return c.adoptCatalog(lineage, c.withOtherMembers(f))
		}
		return n.identity.bindInTimeline(lineage)
	})
	if n.identity.hasCatalog() {
		for _, id := range c.start.agreed {
			c.send(id, clusterMessage{})
		}
	}
}

// withOtherMembers adds the members of the other groups to a founding record, as learners. A group that has never
// changed does not name their directories, so no report could add them. Two proposers may differ in the learners,
// which count for no quorum.
func (c *catalogLoop) withOtherMembers(f *catalog.Founding) *catalog.Founding {
	n := c.node
	all := slices.Clone(f.Members.Members)
	for _, r := range n.dataReplicas() {
		members := r.configuration.Load().Configuration
		mayRun := r.runsAsMember() || (r.isMember() && isMajority(members, f.Members.IsVoter))
		for _, m := range members.Members {
			directory, met := n.knownNodes.directory(m.ID)
			listed := slices.ContainsFunc(all, func(x raft.Member) bool { return x.ID == m.ID })
			if mayRun && met && !listed && len(all) < catalog.MaxNodes {
				all = append(all, raft.Member{ID: m.ID, Address: n.addressOf(m), Directory: directory})
			}
		}
	}
	slices.SortFunc(all, func(a, b raft.Member) int { return cmp.Compare(a.ID, b.ID) })
	return &catalog.Founding{Members: raft.Configuration{Members: all}}
}

func (ni *nodeIdentity) bindInTimeline(l identity.Lineage) error {
	ni.mu.Lock()
	defer ni.mu.Unlock()
	return ni.bind(l, ni.timeline.current())
}

// adoptCatalog creates this node's replica of the catalog. The cluster file is the commit point. Groups
// that are created from then on begin dormant.
func (c *catalogLoop) adoptCatalog(l identity.Lineage, f *catalog.Founding) error {
	n := c.node
	return c.withGroupsLocked(func() error {
		if err := n.identity.checkBind(l); err != nil || n.identity.hasCatalog() {
			return err
		}
		var first raft.Configuration
		if m, _ := f.Members.Member(n.ID()); m.Directory == n.directory {
			first = f.Configuration()
		}
		if err := c.createCatalogLog(first); err != nil {
			return err
		}
		return n.identity.recordCatalog(l, f)
	})
}

// recordCatalog binds the directory, and writes the founding record to the cluster file.
func (ni *nodeIdentity) recordCatalog(l identity.Lineage, f *catalog.Founding) error {
	ni.mu.Lock()
	defer ni.mu.Unlock()
	if err := ni.checkBind(l); err != nil { // A handshake may have bound it meanwhile.
		return err
	}
	return ni.editCluster(func(file *identity.File) {
		file.Lineage = l
		file.Timeline = ni.timeline.current()
		file.Catalog = f
	})
}

// createCatalogLog creates the log, or reuses that of an interrupted attempt.
func (c *catalogLoop) createCatalogLog(first raft.Configuration) error {
	n := c.node
	lo := n.ledgerOptions(c.groupOptions(), n.opts.Logger)
	if err := ledger.Create(lo, first); !errors.Is(err, ledger.ErrExists) {
		return err
	}
	l, err := ledger.Open(lo)
	if errors.As(err, new(*ledger.IdentityError)) { // It is left over from an earlier node.
		return errors.Join(err, n.opts.FS.RemoveAll(lo.Dir))
	}
	if err != nil {
		return err
	}
	return errors.Join(l.SetFirstMembers(first), l.Close())
}

// openCatalog opens this node's replica of the catalog. groupsMu is held.
func (c *catalogLoop) openCatalog() error {
	n := c.node
	r, err := n.openOrRepair(c.groupOptions())
	if err != nil {
		return fmt.Errorf("opening the catalog: %w", err)
	}
	n.identity.settleTimeline()
	n.startReplica(r)
	return nil
}
