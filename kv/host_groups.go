package kv

import (
	"errors"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/node"
)

// This file changes the list that Host.Groups returns, and tells the monitor and the frontends.

// declares reports whether HostOptions.Groups has a group.
func (h *Host) declares(id node.GroupID) bool {
	return slices.ContainsFunc(h.opts.Groups, func(g GroupOptions) bool { return g.ID == id })
}

func (h *Host) unopened(id node.GroupID, name string, store bool) HostedGroup {
	g := HostedGroup{ID: id, Name: name}
	if store {
		g.Engine = h.opts.Engine
	}
	return g
}

// setGroup adds a group to the list, or replaces its state.
func (h *Host) setGroup(g HostedGroup) {
	h.monitor.SetGroup(monitor.Group{ID: g.ID, Name: g.Name, Group: g.Group, Err: g.Err})
	defer h.stores.update(g.Name)
	h.mu.Lock()
	defer h.mu.Unlock()
	if i := slices.IndexFunc(h.groups, func(x HostedGroup) bool { return x.ID == g.ID }); i >= 0 {
		h.groups[i] = g
	} else {
		h.groups = append(h.groups, g)
	}
	h.byName = nil
}

// publish publishes the outcome of opening a group, unless the node is closing.
func (h *Host) publish(g HostedGroup) error {
	h.publishing.Lock()
	defer h.publishing.Unlock()
	if h.nodeClosing().Err() != nil {
		return nil
	}
	h.setGroup(g)
	return errors.Join(h.catchUpWithReload(g), h.updateFrontends())
}

// publishDeclared publishes the outcome of opening the group at index i of the options.
func (h *Host) publishDeclared(i int, group *node.Group, store *Store, err error) error {
	opts := &h.opts.Groups[i]
	g := h.unopened(opts.ID, opts.Name, opts.Store)
	if errors.Is(err, ErrGroupDropped) && !opts.Required {
		return h.removeGroup(g)
	}
	g.Group = group
	g.Store = store
	g.Err = err
	return h.publish(g)
}

// removeGroup forgets a group that was dropped or has moved. The node closes the replica.
func (h *Host) removeGroup(g HostedGroup) error {
	if h.declares(g.ID) {
		h.log.Warn("a group in the settings was dropped and is skipped; remove it from them", "group", g.Name)
		h.Node().Internal().Succession.Abandon(g.ID)
	}
	if g.Store != nil {
		g.Store.implicit.Close(h.nodeClosing())
	}
	h.publishing.Lock()
	defer h.publishing.Unlock()
	if h.nodeClosing().Err() != nil {
		return nil
	}
	h.mu.Lock()
	h.groups = slices.DeleteFunc(h.groups, func(x HostedGroup) bool { return x.ID == g.ID })
	h.byName = nil
	h.mu.Unlock()
	h.stores.update(g.Name)
	h.monitor.RemoveGroup(g.ID)
	return h.updateFrontends()
}
