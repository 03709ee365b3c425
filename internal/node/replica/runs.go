package replica

import (
	"github.com/ledgerkv/ledgerkv/internal/node/runs"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file connects the record of runs with the node's replicas and links.

// runsEvents takes in what the record of runs reports.
type runsEvents struct{ node *Runtime }

// OpenGroups returns the IDs of the open replicas.
func (o runsEvents) OpenGroups() (ids []raft.GroupID) {
	for _, r := range o.node.Replicas() {
		ids = append(ids, r.opts.ID)
	}
	return ids
}

// RolledBack wakes the Raft loops, which then act on the rollback.
func (o runsEvents) RolledBack() {
	for _, r := range o.node.Replicas() {
		r.raftLoop.work.Add(r)
	}
}

// WantTick keeps the ticker from sleeping through the next tick.
func (o runsEvents) WantTick() { o.node.WantTick() }

func (n *Runtime) loadRuns(groups []model.HeldGroup) error {
	var held []raft.GroupID
	for _, g := range groups {
		held = append(held, g.ID)
	}
	return n.Runs.Load(runs.Options{FS: n.Opts.FS, Dir: n.Opts.Dir, Directory: n.Directory(), Boot: n.Boot,
		TickInterval: n.Opts.TickInterval, Logger: n.Opts.Logger, Node: runsEvents{n}}, held)
}

// tickRuns has the provisioner save the runs file when that is due. A node that has opened no group yet changes
// nothing, as its configuration may be wrong. Ticker.
func (n *Runtime) tickRuns(now uint64) {
	if len(n.Replicas()) > 0 && n.Runs.Tick(now) {
		n.provisioner.loop.Notify()
	}
}

// saveRuns saves the runs file if that is due, and announces the new mark. Provisioner.
func (n *Runtime) saveRuns() {
	if n.DirectoryLost() != nil || !n.Runs.SaveIfDue() {
		return
	}
	n.Links.AnnounceMark()
}

func (n *Runtime) closeRuns() {
	if len(n.Replicas()) > 0 && n.DirectoryLost() == nil {
		n.Runs.Close()
	}
}
