package controller

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/codec"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/node/admission"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/links"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file gives a cluster its catalog, and spreads the bootstrap record (docs/internals/adr/0015).

// maxClusterMessage bounds the bytes of a clusterMessage.
const maxClusterMessage = 64 << 10

// clusterMessage is a question for the bootstrap record, which may propose one, or the answer.
type clusterMessage struct {
	from raft.NodeID

	question bool
	// round is that of the proposal. An answer has it only if the sender agrees.
	round    uint64
	proposal proposal
	lineage  identity.Lineage
	record   *catalog.Founding
}

// proposal names a bootstrap record: the committed members of a group.
type proposal struct {
	group  raft.GroupID
	digest [16]byte
}

func (m *clusterMessage) code(c *codec.Coder) {
	codec.Flags(c, &m.question)
	codec.Uint(c, &m.round)
	codec.Uint(c, &m.proposal.group)
	codec.UUID(c, &m.proposal.digest)
	m.lineage.Code(c)
	codec.Optional(c, &m.record)
}

// catalogStart is this node's own attempt to start the catalog.
type catalogStart struct {
	proposal proposal
	round    uint64
	agreed   []raft.NodeID
	askAt    uint64
}

// restart forgets the answers so far.
func (s *catalogStart) restart(n *Controller, p proposal) {
	*s = catalogStart{proposal: p, round: cmp.Or(s.round, n.Boot>>1) + 1}
}

// Receive queues a peer's message. Receiver.
func (c *Loop) Receive(from raft.NodeID, head []byte) error {
	m := clusterMessage{from: from}
	if len(head) > maxClusterMessage || codec.Decode(head, m.code) != nil {
		return fmt.Errorf("a message about the cluster: %w", codec.ErrMalformed)
	}
	c.inbox.PushBelow(links.MaxClusterMessages, m)
	c.Notify()
	return nil
}

func (c *Loop) send(to raft.NodeID, m clusterMessage) {
	n := c.node
	if n.Links.IsPeer(to) && n.Links.HasLink(to) {
		m.lineage = n.identity.ClusterFile().Lineage
		m.record = n.identity.ClusterFile().Catalog
		n.Links.SendClusterFrame(to, codec.Encode(m.code))
	}
}

// startCatalog answers the peers, and takes the next step toward an open replica of the catalog.
func (c *Loop) startCatalog() {
	n := c.node
	lowest, record, mine := c.view()
	if mine != c.start.proposal {
		c.start.restart(n, mine)
	}
	for _, m := range c.inbox.Take() {
		c.handle(m)
	}
	switch {
	case c.Replica() != nil:
	case n.identity.HasCatalog():
		// A node that has opened no group changes nothing at first, as its settings may be wrong.
		if len(n.DataReplicas()) > 0 || len(n.identity.HeldGroups()) == 0 || c.reached(c.openingEnds()) {
			c.withFiles(func() error { return c.node.TryWithGroupsLocked(c.openCatalog) })
		}
	case record != nil && lowest.Role().Ready && !c.isOutsideLowerGroup(lowest):
		c.propose(record)
	case n.identity.IsBound() || lowest != nil:
		c.ask(clusterMessage{question: true})
	}
}

// isOutsideLowerGroup reports whether a group with a lower ID may run without this node. Its leader starts the
// catalog. The two groups may share no member that could object to a second one.
func (c *Loop) isOutsideLowerGroup(own *replica.Replica) bool {
	return slices.ContainsFunc(c.node.DataReplicas(), func(r *replica.Replica) bool {
		return r.ID() < own.ID() && !r.IsMember() && !r.IsDormant()
	})
}

// view returns the lowest running group of which this node is a member, and the bootstrap record that it yields.
// The record is nil, and the digest zero, while the members are changing.
func (c *Loop) view() (lowest *replica.Replica, f *catalog.Founding, p proposal) {
	n := c.node
	replicas := n.DataReplicas()
	i := slices.IndexFunc(replicas, admission.RunsAsMember)
	if n.identity.HasCatalog() || i < 0 {
		return nil, nil, proposal{group: math.MaxUint64}
	}
	lowest = replicas[i]
	p.group = lowest.ID()
	active, settled := lowest.SettledMembers()
	if !settled || len(active.Configuration.Members) > catalog.MaxNodes {
		return lowest, nil, p
	}
	f = &catalog.Founding{Members: active.Configuration.Clone()}
	for i := range f.Members.Members {
		m := &f.Members.Members[i]
		m.Address = n.AddressOf(*m)
		m.Directory = cmp.Or(m.Directory, n.Roster.Get(m.ID).Directory)
		if m.Directory == [16]byte{} {
			return lowest, nil, p
		}
	}
	p.digest = config.ClusterID(fmt.Sprintf("%s %q", identity.Of(f.Members, 0), f.Members.Voters()))
	return lowest, f, p
}

// handle answers a question for the bootstrap record, or acts on an answer.
func (c *Loop) handle(m clusterMessage) {
	n := c.node
	mine := n.identity.ClusterFile().ID
	switch {
	case !mine.IsZero() && !m.lineage.ID.IsZero() && mine != m.lineage.ID:
		// The two have connected before either had an ID.
		for _, class := range transport.Classes {
			n.Links.Transport.Disconnect(m.from, class, config.ErrOtherCluster)
		}
	case m.question:
		var answer clusterMessage
		if m.round != 0 && !n.identity.HasCatalog() &&
			(m.proposal == c.start.proposal || m.proposal.group < c.start.proposal.group) {
			answer.round = m.round
			// Only one of two proposals may succeed, so this node withdraws its own.
			if m.proposal != c.start.proposal {
				c.start.restart(n, c.start.proposal)
			}
		}
		if answer.round != 0 || n.identity.HasCatalog() {
			c.send(m.from, answer)
		}
	case m.record != nil:
		if !n.identity.HasCatalog() && !m.lineage.ID.IsZero() &&
			(mine == m.lineage.ID || n.identity.HasMember(m.from)) {
			c.withFiles(func() error { return c.AdoptCatalog(m.lineage, m.record) })
		}
	case mine.IsZero() && !m.lineage.ID.IsZero(): // Its handshake has not bound this node, which must not derive an ID.
		if n.identity.HasMember(m.from) {
			c.withFiles(func() error { return n.identity.BindInTimeline(m.lineage) })
		}
	case m.round == c.start.round && !slices.Contains(c.start.agreed, m.from):
		c.start.agreed = append(c.start.agreed, m.from)
	}
}

// ask repeats a question to all peers.
func (c *Loop) ask(m clusterMessage) {
	peers := c.node.Links.PeerIDs()
	if len(peers) == 0 || !c.reached(c.start.askAt) {
		return
	}
	for _, id := range peers {
		c.send(id, m)
	}
	c.start.askAt = c.after(c.node.Opts.HeartbeatInterval)
	c.wakeBy(c.start.askAt)
}

// propose starts the catalog once all members of all groups agree.
func (c *Loop) propose(f *catalog.Founding) {
	n := c.node
	// A group that is not open yet may have more members. One that stays closed is given up on.
	if len(n.DataReplicas()) < len(n.identity.HeldGroups()) && !c.reached(c.openingEnds()) {
		return
	}
	for _, r := range n.DataReplicas() {
		missing := func(m raft.Member) bool { return m.ID != n.ID() && !slices.Contains(c.start.agreed, m.ID) }
		if admission.RunsAsMember(r) && slices.ContainsFunc(r.Members().Configuration.Members, missing) {
			c.ask(clusterMessage{question: true, round: c.start.round, proposal: c.start.proposal})
			return
		}
	}
	lineage := n.identity.ClusterFile().Lineage
	if lineage.ID.IsZero() {
		lineage.ID = identity.Of(f.Members, n.Timeline())
	}
	if !lineage.Matches(n.identity.ExpectedCluster()) {
		n.StopReplicas(n.identity.CheckBind(lineage))
		return
	}
	c.withFiles(func() error {
		if len(c.start.agreed) > 0 || c.wanted.Load() || len(n.identity.ClusterFile().Groups) > 0 {
			return c.AdoptCatalog(lineage, c.withOtherMembers(f))
		}
		return n.identity.BindInTimeline(lineage)
	})
	if n.identity.HasCatalog() {
		for _, id := range c.start.agreed {
			c.send(id, clusterMessage{})
		}
	}
}

// withOtherMembers adds the members of the other groups to a bootstrap record, as learners. A group that has never
// changed does not name their directories, so no report could add them. Two proposers may differ in the learners,
// which count for no quorum.
func (c *Loop) withOtherMembers(f *catalog.Founding) *catalog.Founding {
	n := c.node
	all := slices.Clone(f.Members.Members)
	for _, r := range n.DataReplicas() {
		members := r.Members().Configuration
		mayRun := admission.RunsAsMember(r) || (r.IsMember() && admission.IsMajority(members, f.Members.IsVoter))
		for _, m := range members.Members {
			directory, met := n.Roster.Directory(m.ID)
			listed := slices.ContainsFunc(all, func(x raft.Member) bool { return x.ID == m.ID })
			if mayRun && met && !listed && len(all) < catalog.MaxNodes {
				all = append(all, raft.Member{ID: m.ID, Address: n.AddressOf(m), Directory: directory})
			}
		}
	}
	slices.SortFunc(all, func(a, b raft.Member) int { return cmp.Compare(a.ID, b.ID) })
	return &catalog.Founding{Members: raft.Configuration{Members: all}}
}

// AdoptCatalog creates this node's replica of the catalog. The cluster file is the commit point. Groups
// that are created from then on begin dormant.
func (c *Loop) AdoptCatalog(l identity.Lineage, f *catalog.Founding) error {
	n := c.node
	return c.node.TryWithGroupsLocked(func() error {
		if err := n.identity.CheckBind(l); err != nil || n.identity.HasCatalog() {
			return err
		}
		var first raft.Configuration
		if m, _ := f.Members.Member(n.ID()); m.Directory == n.Directory() {
			first = f.Configuration()
		}
		if err := c.createCatalogLog(first); err != nil {
			return err
		}
		return n.identity.RecordCatalog(l, f)
	})
}

// createCatalogLog creates the log, or reuses that of an interrupted attempt.
func (c *Loop) createCatalogLog(first raft.Configuration) error {
	n := c.node
	lo := n.LedgerOptions(c.groupOptions(), n.Opts.Logger)
	if err := ledger.Create(lo, first); !errors.Is(err, ledger.ErrExists) {
		return err
	}
	l, err := ledger.Open(lo)
	if errors.As(err, new(*ledger.IdentityError)) { // It is left over from an earlier node.
		return errors.Join(err, n.Opts.FS.RemoveAll(lo.Dir))
	}
	if err != nil {
		return err
	}
	return errors.Join(l.SetFirstMembers(first), l.Close())
}

// openCatalog opens this node's replica of the catalog. The groups are locked.
func (c *Loop) openCatalog() error {
	n := c.node
	r, err := n.OpenOrRepair(c.groupOptions())
	if err != nil {
		return fmt.Errorf("opening the catalog: %w", err)
	}
	n.identity.SettleTimeline()
	n.StartReplica(r)
	return nil
}
