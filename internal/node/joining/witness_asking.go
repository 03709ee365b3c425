package joining

import (
	"context"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/witness"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file has what the node that restores a group asks the other members (docs/internals/adr/0023).

// maxWantedBackups limits the requests that wait for the archiver. A caller repeats one that was dropped.
const maxWantedBackups = 64

func (w *witnessState) WantedBackups() <-chan raft.GroupID { return w.wanted }

func (w *witnessState) AskForBackup(ctx context.Context, id raft.GroupID) {
	w.noteWanted(id)
	w.askMembers(ctx, w.otherMembers(), joinQuery{Probe: true, Backup: id})
}

func (w *witnessState) noteWanted(id raft.GroupID) {
	select {
	case w.wanted <- id:
	default:
	}
}

func (w *witnessState) AskForDisks(ctx context.Context) map[raft.NodeID]witness.Disk {
	var own witness.Disk
	own.Free, own.Total, _ = w.node.Space()
	disks := map[raft.NodeID]witness.Disk{w.node.ID(): own}
	for _, a := range w.askMembers(ctx, w.otherMembers(), joinQuery{Probe: true, Disk: true}) {
		disks[a.Node] = a.Disk
	}
	return disks
}

func (w *witnessState) DescribeReplicas(describe func(raft.GroupID) witness.Replica) {
	w.describe.Store(&describe)
}

func (w *witnessState) AskForReplicas(ctx context.Context, g *catalog.Group) map[raft.NodeID]witness.Replica {
	isMember := func(id raft.NodeID) bool {
		_, member := g.Members.Member(id)
		return member
	}
	replicas := map[raft.NodeID]witness.Replica{}
	if describe := w.describe.Load(); describe != nil && isMember(w.node.ID()) {
		replicas[w.node.ID()] = (*describe)(g.ID)
	}
	others := slices.DeleteFunc(w.otherMembers(), func(m witness.Member) bool { return !isMember(m.ID) })
	for _, a := range w.askMembers(ctx, others, joinQuery{Probe: true, Replica: g.ID}) {
		if a.Replica != nil {
			replicas[a.Node] = *a.Replica
		}
	}
	return replicas
}

// answerRestorer serves AskForBackup, AskForDisks and AskForReplicas. It does not block.
func (w *witnessState) answerRestorer(q *joinQuery, a *joinAnswer) {
	if describe := w.describe.Load(); describe != nil && q.Replica != 0 {
		a.Replica = new((*describe)(q.Replica))
	}
	if q.Backup != 0 {
		w.noteWanted(q.Backup)
	}
	if q.Disk {
		a.Disk.Free, a.Disk.Total = w.node.Links.MeasuredSpace()
	}
}

func (w *witnessState) otherMembers() (others []witness.Member) {
	for _, m := range w.members() {
		if m.ID != w.node.ID() {
			others = append(others, m)
		}
	}
	return others
}
