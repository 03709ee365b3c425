package kv

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/host/restorer"
	"github.com/ledgerkv/ledgerkv/internal/store/clusterinfo"
	"github.com/ledgerkv/ledgerkv/node"
)

// maxReopenPause is the longest time between two attempts to open a group that was created at run time.
const maxReopenPause = 30 * time.Second

// catalogFollower opens and removes a host's groups as the cluster's catalog changes. It belongs to one goroutine.
type catalogFollower struct {
	host *Host
	node *node.Node
	// loader loads the groups that come from the archive.
	loader *restorer.Loader
	// failed has the groups that could not be opened.
	failed map[node.GroupID]failedOpen
}

type failedOpen struct {
	reason  string
	pause   time.Duration
	retryAt time.Time
}

// listCreated lists the groups that were created at run time, so that the host is not ready until it has tried
// to open them. The node knows them without a quorum.
func (h *Host) listCreated(n *node.Node) {
	for _, g := range n.Cluster().Groups {
		if h.shouldOpen(g) {
			h.setGroup(h.unopened(g.ID, g.Name, g.Machine))
		}
	}
}

// shouldOpen reports whether g was created at run time, belongs on this node and is not open yet. Such a group
// never takes the name of one that a port depends on, or it could become the store with the users.
func (h *Host) shouldOpen(g node.ClusterGroup) bool {
	if g.Placement == nil || !g.Local {
		return false
	}
	listed := h.hosted(g.Name)
	return listed.Group == nil && (listed.ID == 0 || listed.ID == g.ID) && !h.declares(g.ID) && !h.frontendNeeds(g.Name)
}

// run follows the catalog until the node closes.
func (f *catalogFollower) run(context.Context) error {
	for {
		changed := f.node.ClusterChanged()
		if f.mayHaveWork() {
			f.update()
		}
		var retry <-chan time.Time
		if len(f.failed) > 0 {
			retry = time.After(reopenPause)
		}
		select {
		case <-changed:
		case <-retry:
		case <-f.loader.Finished:
		case <-f.host.nodeClosing().Done():
			return nil
		}
	}
}

// mayHaveWork returns false if the host has exactly its groups open. Most changes of the catalog concern other nodes,
// and update lists every group of the cluster.
func (f *catalogFollower) mayHaveWork() bool {
	isStopped := func(g HostedGroup) bool { return g.Group == nil || isDropped(g.Group) }
	return len(f.failed) > 0 || slices.ContainsFunc(f.host.Groups(), isStopped) ||
		f.node.Internal().Finder.MayLackReplica()
}

func (f *catalogFollower) update() {
	h := f.host
	groups := f.node.Cluster().Groups
	local := make(map[node.GroupID]bool, len(groups))
	for _, g := range groups {
		local[g.ID] = local[g.ID] || g.Local
	}
	maps.DeleteFunc(f.failed, func(id node.GroupID, _ failedOpen) bool { return !local[id] })
	// open spares most groups the search by name in shouldOpen.
	open := make(map[string]bool, len(groups))
	removed := false
	for _, g := range h.Groups() {
		gone := !local[g.ID]
		if g.Group != nil {
			gone = isDropped(g.Group)
			open[g.Name] = !gone
		}
		// A node with other settings may drop a group that this one needs. It stays listed, as a stopped replica.
		if gone && (!h.declares(g.ID) || h.whyNeeded(g.Name) == "") {
			f.report(g.Name, h.removeGroup(g))
			removed = true
		}
	}
	if removed {
		// A replica may have left since the list was read. It would still count as local, and be opened again.
		groups = f.node.Cluster().Groups
	}
	for _, g := range groups {
		if open[g.Name] || h.nodeClosing().Err() != nil {
			continue
		}
		if h.shouldOpen(g) && !time.Now().Before(f.failed[g.ID].retryAt) && !f.loader.IsLoading(g.ID) {
			f.open(g)
		}
	}
}

func isDropped(g *node.Group) bool { return errors.Is(g.Serving(), ErrGroupDropped) }

// open tries to open a group, and publishes the outcome.
func (f *catalogFollower) open(g node.ClusterGroup) {
	h := f.host
	hosted := h.unopened(g.ID, g.Name, g.Machine)
	opts, err := optionsOf(g)
	if err == nil {
		hosted.Group, hosted.Store, err = h.openGroup(f.node, opts)
	}
	hosted.Err = err
	if err == nil {
		delete(f.failed, g.ID)
	} else {
		f.retryLater(g, err)
	}
	if errors.Is(err, ErrGroupDropped) {
		f.report(g.Name, h.removeGroup(hosted))
	} else {
		f.report(g.Name, h.publish(hosted))
	}
}

func (f *catalogFollower) retryLater(g node.ClusterGroup, err error) {
	last := f.failed[g.ID]
	pause := clock.Backoff{First: reopenPause, Max: maxReopenPause}.After(last.pause)
	if errors.As(err, new(*node.RepairingError)) || errors.Is(err, ErrGroupDropped) || errors.Is(err, ErrClosed) {
		pause = reopenPause // The node logs these.
	} else if err.Error() != last.reason {
		f.host.log.Error("a group could not be opened; trying again", "group", g.Name, "err", err)
	}
	f.failed[g.ID] = failedOpen{err.Error(), pause, time.Now().Add(pause)}
}

func (f *catalogFollower) report(group string, err error) {
	if err != nil {
		f.host.log.Error("a port could not follow a change of the groups", "group", group, "err", err)
	}
}

// optionsOf returns the options of a group that was created at run time.
func optionsOf(g node.ClusterGroup) (GroupOptions, error) {
	s, err := clusterinfo.SettingsOf(g.Placement)
	return GroupOptions{
		GroupOptions: node.GroupOptions{
			ID: g.ID, Name: g.Name, SegmentSize: g.SegmentSize, KeepBytes: s.KeepBytes, KeepFor: s.KeepFor,
		},
		Store:         g.Machine,
		AttachOptions: AttachOptions{KeepHistory: s.KeepHistory, HistoryBytes: s.HistoryBytes},
	}, err
}
