package server

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/listen"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/serve/observe"
	"github.com/ledgerkv/ledgerkv/internal/serve/overview"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/internal/store/clusterinfo"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// membersOf returns a configuration's members with their addresses. If the configuration is empty,
// it returns Options.Members.
func (s *Server) membersOf(c raft.Configuration) []model.Member {
	if len(c.Members) == 0 {
		for _, m := range s.opts.Members {
			c.Members = append(c.Members, raft.Member{ID: m.ID, Voter: true})
		}
	}
	var out []model.Member
	for _, m := range c.Members {
		known := s.member(m)
		member := model.Member{ID: string(clusterinfo.Label(c, m.ID)), Peer: known.Peer, Client: known.Client,
			Voter: m.Voter, Priority: m.Priority, WasVoter: m.WasVoter, Leaves: m.Leaves, Promote: m.Promote,
			Replaces: string(clusterinfo.Label(c, m.Replaces))}
		if m.Directory != [16]byte{} {
			member.Directory = append(member.Directory, m.Directory[:]...)
		}
		out = append(out, member)
	}
	return out
}

// member returns a member's addresses, by default those in Options.Members. The peer address in the
// Raft configuration is used if there is no other, or if the configuration has changed since the
// cluster was created (it then records directories). The client address is the one that the member
// has announced, or else the configured one, or else the result of Options.ClientOf.
func (s *Server) member(m raft.Member) Member {
	out := s.opts.member(m.ID.Name())
	if m.Address != "" && (out.Peer == "" || m.Directory != [16]byte{}) {
		out.Peer = m.Address
	}
	if n := s.node.Load(); n != nil && n.ClientOf(m.ID) != "" {
		out.Client = n.ClientOf(m.ID)
	}
	if out.Client == "" && out.Peer != "" && s.opts.ClientOf != nil {
		out.Client = s.opts.ClientOf(out.Peer)
	}
	// Clients dial this address, so it is not guessed from the interfaces: those of a container may be hidden.
	out.Client = listen.WithHostOf(out.Client, out.Peer)
	if n := s.node.Load(); n != nil {
		out.Peer = clusterinfo.PeerAddress(n, m.ID, out.Peer)
	}
	return out
}

// self returns this node's addresses, with a host in place of each wildcard.
func (s *Server) self() Member {
	self := s.opts.member(s.opts.id)
	recorded := ""
	if n := s.node.Load(); n != nil {
		for _, x := range n.Cluster().Nodes {
			if x.ID == n.ID() {
				recorded = x.Address
			}
		}
	}
	self.Peer = onHostOf(self.Peer, recorded)
	self.Client = onHostOf(self.Client, recorded)
	self.Admin = onHostOf(self.Admin, recorded)
	return self
}

// onHostOf replaces a wildcard in an address of this node by the host of another, or else by one of this machine.
func onHostOf(address, other string) string {
	if known := listen.WithHostOf(address, other); known != "" {
		return known
	}
	return listen.Dialable(address)
}

// clientOf returns the client address of a node, or "" if it is unknown.
func (s *Server) clientOf(id node.NodeID) string {
	for _, g := range s.all() {
		if g := g.Group.Group; g != nil {
			if m, ok := g.Members().Configuration.Find(id); ok {
				return s.member(m).Client
			}
		}
	}
	return s.member(raft.Member{ID: id}).Client
}

// members returns a group's members, with their replication progress if the request is for the leader.
func (h handler) members(ctx context.Context, g service.Group, args *rpc.MembersArgs) (rpc.Message, error) {
	if g.Name == "" {
		return h.nodes(), nil
	}
	if args.Leader {
		if err := h.svc.AwaitLeader(ctx, g, false); err != nil {
			return nil, err
		}
	}
	st, err := g.Replica.Status(ctx)
	if err != nil {
		return nil, err
	}
	in := st.Members
	leader := clusterinfo.Label(in.Configuration, st.Role.Leader)
	out := &rpc.MembersResult{Cluster: h.opts.Cluster, Leader: string(leader),
		Term: uint64(st.Role.Term), Members: h.membersOf(in.Configuration),
		SeenIndex: uint64(in.ID.Index), SeenTerm: uint64(in.ID.Term), Joint: in.Configuration.Joint,
		Committed: st.Commit >= in.ID.Index, Last: uint64(st.Last)}
	if !args.Leader {
		return out, nil
	}
	h.addProgress(out.Members, &st)
	return out, nil
}

// addProgress adds each member's replication progress, as the leader knows it.
func (s *Server) addProgress(members []model.Member, st *replica.Status) {
	c := st.Members.Configuration
	for i := range members {
		m := &members[i]
		if m.ID == string(clusterinfo.Label(c, st.Role.Leader)) {
			m.Known, m.Match = true, model.Index(st.Synced)
		}
		for _, p := range st.Peers {
			if string(clusterinfo.Label(c, p.ID)) == m.ID {
				m.Known, m.Match, m.Heard = true, model.Index(p.Match), st.Now.Sub(p.Heard)
			}
		}
	}
}

// nodes returns the nodes of the cluster: the members of all groups, one for each name.
func (s *Server) nodes() *rpc.MembersResult {
	var all raft.Configuration
	for _, g := range s.all() {
		if g := g.Group.Group; g != nil {
			all.Members = append(all.Members, g.Members().Configuration.Members...)
		}
	}
	slices.SortStableFunc(all.Members, func(a, b raft.Member) int { return cmp.Compare(a.ID.Name(), b.ID.Name()) })
	all.Members = slices.CompactFunc(all.Members, func(a, b raft.Member) bool { return a.ID.Name() == b.ID.Name() })
	slices.SortFunc(all.Members, func(a, b raft.Member) int { return cmp.Compare(a.ID, b.ID) })
	out := &rpc.MembersResult{Cluster: s.opts.Cluster, Members: s.membersOf(all)}
	if n := s.node.Load(); n != nil {
		peers := n.Peers()
		for _, m := range all.Members {
			// By name, because a node that rejoins has two IDs.
			reaches := func(p node.PeerState) bool { return p.Connected && p.ID.Name() == m.ID.Name() }
			if m.ID.Name() != n.ID().Name() && !slices.ContainsFunc(peers, reaches) {
				out.Unreachable = append(out.Unreachable, string(clusterinfo.Label(all, m.ID)))
			}
			var hosts []string
			if i := slices.IndexFunc(peers, reaches); i >= 0 {
				hosts = peers[i].Hosts
			}
			out.Hosts = append(out.Hosts, strings.Join(hosts, " "))
		}
	}
	return out
}

// inviteWait is how long a node that is being added may take to report its identity. It is short,
// because the node must already be running.
const inviteWait = 3 * time.Second

// change changes the members of a group, and responds when that is committed. For
// rpc.VerbCheckChange it only checks whether the change would be refused.
func (h handler) change(
	ctx context.Context, r *service.Request, g service.Group, args *rpc.ChangeArgs,
) (rpc.Message, error) {
	changes := changesOf(args)
	r.Change = observe.DescribeMembers(changes)
	if err := clusterinfo.CheckAddresses(h.membersOf(g.Replica.Members().Configuration), changes); err != nil {
		return nil, err
	}
	err := invite(ctx, func(ctx context.Context) error {
		return inviteNew(ctx, bridge.PublicNode(h.node.Load()), bridge.PublicGroup(g.Replica), changes)
	})
	if err != nil {
		return nil, err
	}
	if r.Op == service.OpCheckMembers {
		return &rpc.Empty{}, g.Replica.CheckMemberChanges(ctx, changes)
	}
	var seen *kv.EntryID
	if args.Seen {
		seen = &kv.EntryID{Index: node.Index(args.SeenIndex), Term: node.Term(args.SeenTerm)}
	}
	_, err = g.Replica.ChangeMembers(ctx, changes, seen)
	return &rpc.Empty{}, err
}

func changesOf(args *rpc.ChangeArgs) (changes []kv.MemberChange) {
	for _, c := range args.Changes {
		changes = append(changes, kv.MemberChange{Kind: raft.ChangeKind(c.Kind), ID: node.NodeID(c.ID),
			Address: c.Address, Priority: c.Priority,
			Promote: c.Promote, Replaces: node.NodeID(c.Replaces), Force: c.Force})
	}
	return changes
}

// inviteNew contacts the nodes that the changes would add, and learns the UUIDs of their data directories.
// It fails with *kv.NotLeaderError unless n leads the group.
func inviteNew(ctx context.Context, n *node.Node, group *node.Group, changes []kv.MemberChange) error {
	if role := group.Role(); role.Leader != n.ID() {
		return &kv.NotLeaderError{Leader: role.Leader}
	}
	members := group.Members().Configuration
	for _, c := range changes {
		if c.Kind != kv.AddLearner && c.Kind != kv.AddVoter {
			continue
		}
		if _, member := members.Find(c.ID); member {
			continue
		}
		id := c.ID
		for _, known := range n.Cluster().Nodes {
			if known.ID.Name() == c.ID { // It has another ID if it has rejoined.
				id = known.ID
			}
		}
		if _, err := bridge.Node(n).Invite(ctx, id, c.Address); err != nil {
			return err
		}
	}
	return nil
}

// invite limits the time in which contact has to reach the new nodes.
func invite(ctx context.Context, contact func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, inviteWait)
	defer cancel()
	err := contact(ctx)
	if err != nil && ctx.Err() != nil {
		return rpc.BadRequest(rpc.FieldMembers,
			"%v; was it started with ledgerkv server --join, and is that its peer port?", err)
	}
	return err
}

// overviewMembers returns the nodes of the cluster, with the state of this node's links to them.
func (s *Server) overviewMembers() []overview.Member {
	peers := map[string]node.PeerState{}
	if n := s.node.Load(); n != nil {
		for _, p := range n.Peers() {
			if name := string(p.ID.Name()); !peers[name].Connected { // a node that rejoins has two IDs for a while
				peers[name] = p
			}
		}
	}
	self, known := string(s.opts.id), false
	var out []overview.Member
	for _, m := range s.nodes().Members {
		p, linked := peers[m.ID]
		out = append(out, overview.Member{ID: m.ID, Client: m.Client, Peer: m.Peer,
			Admin:  listen.WithHostOf(s.opts.member(node.NodeID(m.ID)).Admin, m.Peer),
			Linked: linked, Connected: p.Connected, Silent: p.Silent, Problem: p.Problem})
		known = known || m.ID == self
	}
	if !known { // it has not been added yet, or was removed
		out = append(out, overview.Member{ID: self})
	}
	return out
}
