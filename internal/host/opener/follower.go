package opener

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/host/hosted"
	"github.com/ledgerkv/ledgerkv/internal/host/restorer"
	"github.com/ledgerkv/ledgerkv/internal/store/clusterinfo"
	"github.com/ledgerkv/ledgerkv/node"
)

// maxReopenPause is the longest time between two attempts to open a group that was created at run time.
const maxReopenPause = 30 * time.Second

// Follower opens and removes a host's groups as the cluster's catalog changes. It belongs to one goroutine.
type Follower struct {
	opener *Opener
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

// ListCreated lists the groups that were created at run time, so that the host is not ready until it has tried
// to open them. The node knows them without a quorum.
func (o *Opener) ListCreated() {
	for _, g := range o.Node.Cluster().Groups {
		if o.Groups.ShouldOpen(g) {
			o.Groups.Set(hosted.Group{ID: g.ID, Name: g.Name, IsStore: g.Machine})
		}
	}
}

// NewFollower returns the node's Follower. loader says which groups are still being loaded from the archive.
func (o *Opener) NewFollower(loader *restorer.Loader) *Follower {
	return &Follower{opener: o, loader: loader, failed: map[node.GroupID]failedOpen{}}
}

// Run follows the catalog until the node closes.
func (f *Follower) Run(context.Context) error {
	for {
		changed := f.opener.Node.ClusterChanged()
		if f.mayHaveWork() {
			f.Update()
		}
		var retry <-chan time.Time
		if len(f.failed) > 0 {
			retry = time.After(reopenPause)
		}
		select {
		case <-changed:
		case <-retry:
		case <-f.loader.Finished:
		case <-f.opener.Life.NodeClosing().Done():
			return nil
		}
	}
}

// mayHaveWork returns false if the host has exactly its groups open. Most changes of the catalog concern other nodes,
// and Update lists every group of the cluster.
func (f *Follower) mayHaveWork() bool {
	isStopped := func(g hosted.Group) bool { return g.Replica == nil || hosted.IsDropped(g.Replica) }
	return len(f.failed) > 0 || slices.ContainsFunc(f.opener.Groups.All(), isStopped) ||
		f.opener.Node.Finder.MayLackReplica()
}

// Update removes the groups that have left the node, and tries to open those that belong there.
func (f *Follower) Update() {
	o := f.opener
	groups := o.Node.Cluster().Groups
	local := make(map[node.GroupID]bool, len(groups))
	for _, g := range groups {
		local[g.ID] = local[g.ID] || g.Local
	}
	maps.DeleteFunc(f.failed, func(id node.GroupID, _ failedOpen) bool { return !local[id] })
	// open spares most groups the search by name in ShouldOpen.
	open := make(map[string]bool, len(groups))
	removed := false
	for _, g := range o.Groups.All() {
		gone := !local[g.ID]
		if g.Replica != nil {
			gone = hosted.IsDropped(g.Replica)
			open[g.Name] = !gone
		}
		// A node with other settings may drop a group that this one needs. It stays listed, as a stopped replica.
		if gone && (!o.Groups.Declares(g.ID) || o.Groups.WhyNeeded(g.Name) == "") {
			f.report(g.Name, o.Groups.Remove(g))
			removed = true
		}
	}
	if removed {
		// A replica may have left since the list was read. It would still count as local, and be opened again.
		groups = o.Node.Cluster().Groups
	}
	for _, g := range groups {
		if open[g.Name] || o.Life.NodeClosing().Err() != nil {
			continue
		}
		if o.Groups.ShouldOpen(g) && !time.Now().Before(f.failed[g.ID].retryAt) && !f.loader.IsLoading(g.ID) {
			f.open(g)
		}
	}
}

// open tries to open a group, and publishes the outcome.
func (f *Follower) open(g node.ClusterGroup) {
	o := f.opener
	listed := hosted.Group{ID: g.ID, Name: g.Name, IsStore: g.Machine}
	settings, err := settingsOf(g)
	if err == nil {
		listed.Replica, listed.Store, err = o.openReplica(settings)
	}
	listed.Err = err
	if err == nil {
		delete(f.failed, g.ID)
	} else {
		f.retryLater(g, err)
	}
	if errors.Is(err, node.ErrGroupDropped) {
		f.report(g.Name, o.Groups.Remove(listed))
	} else {
		f.report(g.Name, o.Groups.Publish(listed))
	}
}

func (f *Follower) retryLater(g node.ClusterGroup, err error) {
	last := f.failed[g.ID]
	pause := clock.Backoff{First: reopenPause, Max: maxReopenPause}.After(last.pause)
	repairing := errors.As(err, new(*node.RepairingError))
	if repairing || errors.Is(err, node.ErrGroupDropped) || errors.Is(err, node.ErrClosed) {
		pause = reopenPause // The node logs these.
	} else if err.Error() != last.reason {
		f.opener.Log.Error("a group could not be opened; trying again", "group", g.Name, "err", err)
	}
	f.failed[g.ID] = failedOpen{err.Error(), pause, time.Now().Add(pause)}
}

func (f *Follower) report(group string, err error) {
	if err != nil {
		f.opener.Log.Error("a port could not follow a change of the groups", "group", group, "err", err)
	}
}

// settingsOf returns the settings of a group that was created at run time.
func settingsOf(g node.ClusterGroup) (hosted.Settings, error) {
	s, err := clusterinfo.SettingsOf(g.Placement)
	return hosted.Settings{
		GroupOptions: node.GroupOptions{
			ID: g.ID, Name: g.Name, SegmentSize: g.SegmentSize, KeepBytes: s.KeepBytes, KeepFor: s.KeepFor,
		},
		Store: g.Machine, KeepHistory: s.KeepHistory, HistoryBytes: s.HistoryBytes,
	}, err
}
