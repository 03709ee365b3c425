package server

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/node"
)

// maxListedGroups is how many names the error for an unknown group suggests.
const maxListedGroups = 20

// locate answers a request for a group that is not on this node. id may be 0. Clients give up on a group that does
// not exist, so that answer needs the catalog's quorum: the group may be too new for this node to know.
// With suggests, it names this node's groups.
func (s *Server) locate(ctx context.Context, name string, id node.GroupID, suggests bool) error {
	if s.opts.host == nil || name == "" {
		return s.noSuchGroup(name, id, suggests)
	}
	if answer := s.redirect(name, id); answer != nil {
		return answer
	}
	hold := budget.From(ctx)
	if !hold.Enter(budget.Lane{Wait: budget.ForLeader}) {
		return &rpc.Error{Code: rpc.CodeUnavailable, Message: "too many requests are waiting for the cluster catalog"}
	}
	err := s.catchUpWithCatalog(ctx)
	hold.Leave(err == nil)
	if err != nil {
		return err
	}
	return cmp.Or(s.redirect(name, id), s.noSuchGroup(name, id, suggests))
}

// redirect sends the client to a voter of a group that is on other nodes, or returns nil if it knows no such
// group. It names that voter as the leader, which clients of all releases follow.
func (s *Server) redirect(name string, id node.GroupID) error {
	n := s.node.Load()
	if n == nil {
		return nil
	}
	groups := n.Finder.Named(name)
	i := slices.IndexFunc(groups, func(g node.ClusterGroup) bool {
		// A declared group that this node holds and does not serve is not meant for clients.
		declaredElsewhere := !g.Local && len(g.Members.Members) > 0
		return (g.Placement != nil || declaredElsewhere) && (id == 0 || g.ID == id)
	})
	if i < 0 {
		return nil
	}
	members := groups[i].Members
	peers := slices.DeleteFunc(slices.Clone(n.Peers()), func(p node.PeerState) bool {
		// In a rollout, only a spare may have opened a declared group so far. It can say that the group is empty.
		_, member := members.Member(p.ID)
		mayServe := members.IsVoter(p.ID) || (member && groups[i].Starting)
		return !p.Connected || !mayServe
	})
	where := fmt.Sprintf("group %q is on the nodes %q", name, members.Voters())
	if len(peers) == 0 {
		return &rpc.Error{Code: rpc.CodeUnavailable, Message: where + ", and this node reaches no open replica"}
	}
	return &rpc.Error{Code: rpc.CodeNotLeader, Message: where, Leader: string(peers[rand.IntN(len(peers))].ID)}
}

func (s *Server) noSuchGroup(name string, id node.GroupID, suggests bool) error {
	var problem string
	switch {
	case id != 0:
		problem = fmt.Sprintf("%.256q with the ID %d was dropped; a new group of that name needs a new client", name, id)
	case suggests:
		problem = fmt.Sprintf("expected one of %s, found %.256q", s.groups.Load().suggestions(), name)
	default:
		problem = fmt.Sprintf("expected a group that exists, found %.256q", name)
	}
	return &rpc.Error{Code: rpc.CodeNotFound, Field: rpc.FieldGroup, Problem: problem}
}

// suggest lists the first names of some groups.
func suggest(groups map[string]*served) string {
	names := slices.Sorted(maps.Keys(groups))
	if len(names) > maxListedGroups {
		names = append(names[:maxListedGroups], "…")
	}
	return strings.Join(names, ", ")
}

// catchUpWithCatalog fails soon if this node may lack changes to the catalog, so that the client tries another one.
func (s *Server) catchUpWithCatalog(ctx context.Context) error {
	n := s.node.Load()
	if n == nil {
		return &rpc.Error{Code: rpc.CodeUnavailable, Message: "the node is starting"}
	}
	ctx, cancel := context.WithTimeout(ctx, s.opts.LeaderWait)
	defer cancel()
	finder := n.Finder
	if err := finder.CatchUp(ctx); err != nil {
		return err
	}
	if len(finder.Nodes()) == 0 {
		if waiting := finder.Waiting(); waiting != nil {
			return &rpc.Error{Code: rpc.CodeUnavailable, Message: waiting.Error()}
		}
	}
	if !finder.KnowsMembers() {
		return &rpc.Error{Code: rpc.CodeUnavailable, Message: "the node is not a member of a cluster yet"}
	}
	return nil
}
