package server

import (
	"slices"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/inspect"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/node"
)

// groupTable has the groups that a server serves. It is never modified.
type groupTable struct {
	all    []*served
	byName map[string]*served
	// suggestions returns the names for the error about an unknown group.
	suggestions func() string
}

// served is a group and the state needed to serve it.
type served struct {
	Group
	progress progress
	ages     inspect.Ages
}

// opening reports whether the group is still being opened.
func (g *Group) opening() bool { return g.Group == nil && g.Err == nil }

// setGroups replaces the list of groups. Open replicas keep their state.
func (s *Server) setGroups(groups []Group) {
	s.changing.Lock()
	defer s.changing.Unlock()
	all := make([]*served, len(groups))
	for i, g := range groups {
		all[i] = s.group(g.Name)
		if all[i] == nil || g.Group == nil || all[i].Group.Group != g.Group {
			all[i] = s.newServed(g)
		}
	}
	s.groups.Store(newGroupTable(all))
	s.watches.endIf(func(g *served) bool { return s.group(g.Name) != g }, errReplicaGone)
}

// errReplicaGone makes a client ask again, and so learn what has become of the group.
var errReplicaGone = &rpc.Error{Code: rpc.CodeUnavailable, Message: node.ErrGroupDropped.Error()}

func newGroupTable(all []*served) *groupTable {
	t := &groupTable{all: all, byName: make(map[string]*served, len(all))}
	for _, g := range all {
		t.byName[g.Name] = g
	}
	t.suggestions = sync.OnceValue(func() string { return suggest(t.byName) })
	return t
}

func (s *Server) newServed(g Group) *served {
	if s.ownsMonitor {
		s.monitor.SetGroup(monitor.Group{ID: g.ID, Name: g.Name, Group: bridge.Group(g.Group), Err: g.Err})
	}
	return &served{Group: g, progress: progress{group: g.Group}}
}

// group returns the named group, or nil if there is none.
func (s *Server) group(name string) *served { return s.groups.Load().byName[name] }

// all returns the current state of all groups. The slice must not be modified.
func (s *Server) all() []*served { return s.groups.Load().all }

// stateOf returns the state of the very replica for which a request was allowed.
func (s *Server) stateOf(allowed service.Group) (*served, error) {
	if g := s.group(allowed.Name); g != nil && bridge.Group(g.Group.Group) == allowed.Replica {
		return g, nil
	}
	return nil, errReplicaGone
}

// createdAtRunTime reports whether a group is from CreateGroup. n may be nil.
func createdAtRunTime(n *node.Node, id node.GroupID) bool {
	return n != nil && slices.ContainsFunc(n.Cluster().Groups, func(g node.ClusterGroup) bool {
		return g.ID == id && g.Placement != nil
	})
}
