package hosted

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/host/lifetime"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/internal/store/export"
	"github.com/ledgerkv/ledgerkv/node"
)

// Listener is the rest of the host, as a List sees it.
type Listener interface {
	// StoreChanged is called after the named group has changed in the list.
	StoreChanged(name string)
	// Published is called with the outcome of opening a group, before UpdatePorts.
	Published(Group) error
	// UpdatePorts tells the ports that the list has changed.
	UpdatePorts() error
	// PortNeeds reports whether a port can't work without the named group.
	PortNeeds(name string) bool
}

// List has a host's groups. It is safe for concurrent use.
type List struct {
	declared []Settings
	life     *lifetime.Lifetime
	monitor  *monitor.Monitor
	log      *slog.Logger
	listener Listener

	// publishing is held while a change of the groups is handed to the ports.
	publishing sync.Mutex

	mu     sync.Mutex
	groups []Group
	// byName indexes groups. It is nil after a change, until the next lookup.
	byName map[string]int
}

// NewList returns a list of the declared groups, none of which is open yet.
func NewList(declared []Settings, life *lifetime.Lifetime, m *monitor.Monitor, log *slog.Logger, to Listener) *List {
	l := &List{declared: declared, life: life, monitor: m, log: log, listener: to}
	for _, s := range declared {
		l.groups = append(l.groups, Group{ID: s.ID, Name: s.Name, IsStore: s.Store})
	}
	return l
}

// All returns a copy of the list.
func (l *List) All() []Group {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.groups)
}

// Named returns the group with a name, or a zero Group.
func (l *List) Named(name string) Group {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byName == nil {
		l.byName = make(map[string]int, len(l.groups))
		for i, g := range slices.Backward(l.groups) { // The first group with a name wins.
			l.byName[g.Name] = i
		}
	}
	if i, found := l.byName[name]; found {
		return l.groups[i]
	}
	return Group{}
}

// Exported returns the groups of this node, as a backup reads them.
func (l *List) Exported() (groups []export.Group) {
	for _, g := range l.All() {
		groups = append(groups, export.Group{ID: g.ID, Name: g.Name, Replica: g.Replica, Err: g.Err})
	}
	return groups
}

// Declared returns the settings that the host has started with. Don't modify them.
func (l *List) Declared() []Settings { return l.declared }

// Declares reports whether the host's settings have a group.
func (l *List) Declares(id node.GroupID) bool {
	return slices.ContainsFunc(l.declared, func(s Settings) bool { return s.ID == id })
}

// WhyNeeded returns why the host's settings rule out dropping a group, or "".
func (l *List) WhyNeeded(name string) string {
	lowest := slices.MinFunc(l.declared, func(a, b Settings) int { return cmp.Compare(a.ID, b.ID) })
	switch {
	case name == l.declared[0].Name || name == lowest.Name:
		return "it is the cluster's first group"
	case slices.ContainsFunc(l.declared, func(g Settings) bool { return g.Name == name && g.Required }):
		return "it is required by the node's settings"
	case l.listener.PortNeeds(name):
		return "it holds the users or the data of one of the node's ports"
	}
	return ""
}

// ShouldOpen reports whether g was created at run time, belongs on this node and is not open yet. Such a group
// never takes the name of one that a port depends on, or it could become the store with the users.
func (l *List) ShouldOpen(g node.ClusterGroup) bool {
	if g.Placement == nil || !g.Local {
		return false
	}
	listed := l.Named(g.Name)
	free := listed.Replica == nil && (listed.ID == 0 || listed.ID == g.ID)
	return free && !l.Declares(g.ID) && !l.listener.PortNeeds(g.Name)
}
