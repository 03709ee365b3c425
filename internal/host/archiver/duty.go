package archiver

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/store/export"
	"github.com/ledgerkv/ledgerkv/node"
)

// This file decides which node archives a group. Nodes can't see each other's settings, so they go by the
// archive: the leader of the first group writes all that it holds, another node continues what it wrote last,
// and any node steps in for a group that falls behind. Two writers for one group only waste work.

const (
	// stepInAfter is added to the interval, once for each member that may step in before this node.
	stepInAfter = 3 * time.Second
	// A run that takes longer than busyAfter names its groups in a file in busyDir, so that nobody steps in.
	// It renews the file every busyEvery. The file counts for busyFor.
	busyDir   = "busy"
	busyAfter = 2 * time.Second
	busyEvery = 10 * time.Second
	busyFor   = 3 * busyEvery
	// maxOverdueNames limits the groups that a warning names.
	maxOverdueNames = 20
)

// groupProgress is how far the archive has a group.
type groupProgress struct {
	name, writer string
	// since is when this process learned of the group. until is zero if the group has no backup.
	since, until time.Time
	// quiet is when the group was last seen to need no backup.
	quiet time.Time
	// damaged is set while the group's backups continue a chain that has lost a file.
	damaged bool
}

func (p groupProgress) isRestorable() bool { return !p.until.IsZero() && !p.damaged }

func (p groupProgress) lag() time.Duration {
	return min(time.Since(p.since), time.Since(p.until), time.Since(p.quiet))
}

// firstGroup returns the replica of the lowest group in the settings, or nil if it is not open.
func (a *Archiver) firstGroup() *replica.Group {
	var first export.Group
	for _, g := range a.host.Groups() {
		if a.host.Declares(g.ID) && !errors.Is(g.Err, node.ErrGroupDropped) && (first.Name == "" || g.ID < first.ID) {
			first = g
		}
	}
	return first.Replica
}

// clusterGroups returns the groups that need backups.
func (a *Archiver) clusterGroups() []node.ClusterGroup {
	return slices.DeleteFunc(a.host.Node.Cluster().Groups, func(g node.ClusterGroup) bool {
		return g.Starting || (export.Omitted(g) && !a.host.lists(g.Name))
	})
}

func (a *Archiver) resetProgress() {
	old := a.progress
	a.progress = map[node.GroupID]groupProgress{}
	for _, g := range a.clusterGroups() {
		p := groupProgress{name: g.Name, since: time.Now()}
		if before, known := old[g.ID]; known {
			p.since = before.since
			p.quiet = before.quiet
		}
		a.progress[g.ID] = p
	}
}

// holdsAll reports whether this node has all groups, and they are those of the last call of follow.
func (a *Archiver) holdsAll() bool {
	groups := a.clusterGroups()
	return len(groups) == len(a.progress) && !slices.ContainsFunc(groups, func(g node.ClusterGroup) bool {
		return !g.Local || a.progress[g.ID].name == ""
	})
}

// hasCluster reports whether the node has formed or found a cluster.
func (a *Archiver) hasCluster() bool {
	if len(a.host.Node.Lineage()) > 0 {
		return true
	}
	// A cluster of release 0.3 or earlier has no ID. Empty peers know their members too, but are not admitted.
	for _, h := range a.holds {
		if len(h.group.Members().Configuration.Members) > 0 {
			return a.host.Node.Admitted()
		}
	}
	return false
}

// isDue reports whether to take a step now. A standby reads the archive less often than a writer, except
// while one of its groups waits for a first backup.
func (a *Archiver) isDue() bool {
	if !a.hasCluster() {
		// The node has nothing to back up. If it read the archive now and then formed a new cluster, it would take
		// the backups of the old one for its own.
		return false
	}
	pause := standbyInterval
	if a.idle.allQuiet && a.holdsAll() && a.state.Problem.Load() == nil {
		pause = idleStandbyInterval
		if a.rests() && len(a.leftOut) == 0 {
			pause = restingInterval
		}
	}
	if a.leads || a.state.Active.Load() || len(a.wanted) > 0 || time.Since(a.followedAt) >= pause {
		return true
	}
	return slices.ContainsFunc(a.clusterGroups(), func(g node.ClusterGroup) bool {
		p, known := a.progress[g.ID]
		return g.Local && a.state.Problem.Load() == nil && (!known || p.until.IsZero())
	})
}

// assign chooses the groups that this node is to back up.
func (s *runSource) assign(ctx context.Context) error {
	a := s.archiver
	var behind []node.GroupID
	s.assigned = nil
	for _, g := range s.Groups {
		switch p, known := a.progress[g.ID]; {
		case a.leads:
			s.assigned = append(s.assigned, g.ID)
		case !known || g.Replica == nil || g.Replica.Role().Leader == "":
		case p.writer == string(s.Node.ID()):
			s.assigned = append(s.assigned, g.ID)
		case a.stepsIn(g.Replica, p):
			behind = append(behind, g.ID)
		}
	}
	if len(behind) == 0 {
		return nil
	}
	own := keyOf(s.Node)
	busy, err := readBusy(ctx, a.storage, own)
	for name, f := range busy {
		if name != own.fileOf(busyDir, s.Node.ID()) && time.Since(f.Time).Abs() < busyFor {
			behind = slices.DeleteFunc(behind, func(id node.GroupID) bool { return slices.Contains(f.Groups, id) })
		}
	}
	s.assigned = append(s.assigned, behind...)
	return err
}

// stepsIn reports whether this node has waited long enough for another one to back up a group.
func (a *Archiver) stepsIn(g *replica.Group, p groupProgress) bool {
	members := g.Members().Configuration
	if first := a.firstGroup(); first != nil && p.until.IsZero() && g.Role().Ready {
		leader := first.Role().Leader
		if _, holds := members.Member(leader); leader != "" && !holds {
			return true
		}
	}
	for rank, m := range members.Members {
		if m.ID == a.host.Node.ID() {
			turn := time.Duration(rank + 1)
			return a.isWanted(g.ID(), turn*stepInAfter) || p.lag() > a.opts.Interval+turn*(a.opts.Interval+stepInAfter)
		}
	}
	return false
}

// prunes reports whether pruning falls to this node, as the writer of the lowest group.
func (a *Archiver) prunes(assigned []node.GroupID) bool {
	ids := slices.Sorted(maps.Keys(a.progress))
	return a.leads || (len(ids) > 0 && slices.Contains(assigned, ids[0]))
}

// overdue publishes and names the groups that no node backs up.
func (a *Archiver) overdue() error {
	var names []string
	for _, p := range a.progress {
		// The progress of other nodes is known only as of the last look.
		if p.lag()-time.Since(a.followedAt) > 2*a.opts.Interval+overdueAfter {
			names = append(names, p.name)
		}
	}
	slices.Sort(names)
	a.state.Behind.Store(&names)
	if len(names) == 0 {
		return nil
	}
	return fmt.Errorf("the archive is behind for %d of %d groups, including %q; each needs a quorum, "+
		"and a node that archives to this destination",
		len(names), len(a.progress), names[:min(len(names), maxOverdueNames)])
}

// busyFile is the content of a file in busyDir.
type busyFile struct {
	Time   time.Time      `json:"time"`
	Groups []node.GroupID `json:"groups"`
}

// announce keeps other nodes from stepping in during a long run, until stop is called. If the file can't be
// written, they only step in sooner. It is left to expire, because a group's progress dates from the start
// of the run, and so looks overdue until the next one.
func (a *Archiver) announce(ctx context.Context, groups *atomic.Pointer[[]node.GroupID]) (stop func()) {
	running, cancel := context.WithCancel(ctx)
	var task sync.WaitGroup
	task.Go(func() {
		for pause := busyAfter; ; {
			if clock.Sleep(running, pause) != nil {
				return
			}
			if ids := groups.Load(); ids != nil {
				data, _ := json.Marshal(busyFile{time.Now(), *ids})
				_ = a.storage.Put(running, keyOf(a.host.Node).fileOf(busyDir, a.host.Node.ID()), data)
				pause = busyEvery
			}
		}
	})
	return func() {
		cancel()
		task.Wait()
	}
}

// readBusy returns a cluster's intact files in busyDir, by name.
func readBusy(ctx context.Context, storage *timedStorage, k clusterKey) (map[string]busyFile, error) {
	names, err := storage.List(ctx, k.in(busyDir))
	if err != nil {
		return nil, fmt.Errorf("archive: listing %s: %w", k.in(busyDir), err)
	}
	files := map[string]busyFile{}
	for _, name := range names {
		data, err := storage.Get(ctx, name)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("archive: reading %s: %w", name, err)
		}
		var f busyFile
		if json.Unmarshal(data, &f) == nil {
			files[name] = f
		}
	}
	return files, nil
}
