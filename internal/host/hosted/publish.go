package hosted

import (
	"errors"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
)

// Set adds a group to the list, or replaces its state. Unlike Publish, it does not tell the ports.
func (l *List) Set(g Group) {
	l.monitor.SetGroup(monitor.Group{ID: g.ID, Name: g.Name, Group: g.Replica, Err: g.Err})
	defer l.listener.StoreChanged(g.Name)
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.IndexFunc(l.groups, func(x Group) bool { return x.ID == g.ID }); i >= 0 {
		l.groups[i] = g
	} else {
		l.groups = append(l.groups, g)
	}
	l.byName = nil
}

// Publish publishes the outcome of opening a group, unless the node is closing.
func (l *List) Publish(g Group) error {
	l.publishing.Lock()
	defer l.publishing.Unlock()
	if l.life.NodeClosing().Err() != nil {
		return nil
	}
	l.Set(g)
	return errors.Join(l.listener.Published(g), l.listener.UpdatePorts())
}

// Remove forgets a group that was dropped or has moved. The node closes the replica.
func (l *List) Remove(g Group) error {
	if l.Declares(g.ID) {
		l.log.Warn("a group in the settings was dropped and is skipped; remove it from them", "group", g.Name)
		l.life.Node().Succession.Abandon(g.ID)
	}
	if g.Store != nil {
		g.Store.CloseSessions(l.life.NodeClosing())
	}
	l.publishing.Lock()
	defer l.publishing.Unlock()
	if l.life.NodeClosing().Err() != nil {
		return nil
	}
	l.mu.Lock()
	l.groups = slices.DeleteFunc(l.groups, func(x Group) bool { return x.ID == g.ID })
	l.byName = nil
	l.mu.Unlock()
	l.listener.StoreChanged(g.Name)
	l.monitor.RemoveGroup(g.ID)
	return l.listener.UpdatePorts()
}

// ForgetCreated removes the groups that were created at run time. The declared ones stay listed, as the program
// may ask for their handles at any time.
func (l *List) ForgetCreated() {
	created := func(g Group) bool { return !l.Declares(g.ID) }
	for _, g := range l.All() {
		if created(g) && g.Store != nil {
			g.Store.CloseSessions(l.life.NodeClosing())
			defer l.listener.StoreChanged(g.Name)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.groups = slices.DeleteFunc(l.groups, created)
	l.byName = nil
}

// AwaitPublished waits for a change that is being handed to the ports. Once the node is closing, no other follows.
func (l *List) AwaitPublished() {
	l.publishing.Lock()
	defer l.publishing.Unlock()
}
