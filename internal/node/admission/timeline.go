package admission

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A restore and a recovery begin a new timeline: a cluster that continues a prefix of a lost cluster's
// logs. A timeline is named by its first term, which is above all terms of the lost cluster. A
// cluster that was never restored or recovered has timeline 0. Nodes of different timelines refuse
// each other (docs/internals/adr/0012).

// RejoinAdvice says what to do with a node of an earlier timeline.
const RejoinAdvice = "start it with an empty directory and let it join the new cluster through --seeds " +
	`(docs/operations/recovery.md, "The majority is lost")`

// timelineState is the timeline of a running node. Any goroutine may read it.
type timelineState struct {
	// undecided: the node joins, and has received nothing from any cluster yet.
	undecided atomic.Bool
	// formerPeers are the addresses in the settings of the node that began the timeline. Load fixes them.
	formerPeers []string
}

// DescribeTimeline names a timeline in messages.
func DescribeTimeline(t raft.Term) string {
	if t == 0 {
		return "the original timeline"
	}
	return fmt.Sprintf("timeline %d of %s", t, time.UnixMicro(int64(t)).UTC().Format(time.RFC3339))
}

func supersededError(dir string, by raft.Term) error {
	return fmt.Errorf("%w: %s is superseded by %s, and serves nothing any more; %s; "+
		"if the recovery was a trial, run ledgerkv reinstate",
		config.ErrSuperseded, dir, DescribeTimeline(by), RejoinAdvice)
}

// loadTimeline takes the timeline from the node file. The node that began a timeline is its only
// initial member, whatever Options.Peers still lists.
func (gate *Gate) loadTimeline(id *Identity) {
	n := gate.node
	gate.Term.Store(uint64(id.Timeline))
	gate.timeline.undecided.Store(id.Joined && id.Timeline == 0 && !gate.IsBound())
	if n.Opts.Restore != nil && gate.Joined() && !gate.IsBound() { // The peers are only seeds, and are not dialed.
		n.Opts.Peers = slices.DeleteFunc(n.Opts.Peers, func(other model.Peer) bool { return other.ID != n.Opts.ID })
	}
	if id.Timeline != 0 && !id.Joined {
		gate.timeline.formerPeers = slices.Clone(n.Opts.Seeds)
		for _, p := range n.Opts.Peers {
			if p.ID != n.Opts.ID {
				gate.timeline.formerPeers = append(gate.timeline.formerPeers, p.Address)
			}
		}
		n.Opts.Peers = slices.DeleteFunc(n.Opts.Peers, func(p model.Peer) bool { return p.ID != n.Opts.ID })
	}
}

// SettleTimeline ties the node to the timeline that it has. It is called for each frame that arrives,
// and for each replica that has heard from a peer in an earlier run.
func (gate *Gate) SettleTimeline() {
	if gate.timeline.undecided.Load() {
		gate.mu.Lock()
		defer gate.mu.Unlock()
		gate.timeline.undecided.Store(false)
	}
}

// isBlank reports whether the node may adopt any timeline. It can't tell before its groups are open.
// mu is held.
func (gate *Gate) isBlank() bool {
	return gate.timeline.undecided.Load() && len(gate.node.DataReplicas()) >= len(gate.stored.Groups)
}

// admitTimeline refuses a node of another timeline, unless one of the two is blank and adopts the
// other's.
//
// This node is superseded only if it has called a current member, and found that member's own
// directory in a later timeline that the member began itself. Only Recover has that effect. A
// restored node has a new directory, and may be a trial, even under a member's name and address. So
// may a caller, or the node from which a new member adopted its timeline.
func (gate *Gate) admitTimeline(h transport.Hello, dialed bool) error {
	adopted, err := gate.adoptTimeline(h)
	mine := gate.node.Timeline()
	later := h.Timeline > max(mine, gate.ClusterFile().IgnoredTimeline) // Reinstate has overruled those up to there.
	// A caller, or the source of an adopted timeline, may be a trial.
	firstHand := dialed && !h.Adopted
	switch {
	case adopted || err != nil || h.Blank || h.Timeline == mine:
		return err
	case later && firstHand && gate.Admitted() && gate.isMemberDirectory(h):
		return gate.supersede(h.Timeline)
	case h.Timeline > mine:
		return fmt.Errorf("node %[1]s is in %[2]s, and %[3]s is not; if %[1]s is a trial restore, stop it; "+
			"if it replaces this cluster, stop %[3]s, then %[4]s",
			h.Node, DescribeTimeline(h.Timeline), gate.node.ID(), RejoinAdvice)
	}
	return fmt.Errorf("node %s is not in %s: %w; %s",
		h.Node, DescribeTimeline(mine), transport.ErrOldTimeline, RejoinAdvice)
}

// isMemberDirectory reports whether a hello comes from the directory that a current member is known by.
func (gate *Gate) isMemberDirectory(h transport.Hello) bool {
	gate.mu.Lock()
	pin, pinned := gate.stored.pinned(h.Node)
	gate.mu.Unlock()
	return slices.ContainsFunc(gate.node.Replicas(), func(r *replica.Replica) bool {
		m, member := r.Members().Configuration.Member(h.Node)
		return member && (m.Directory == h.Directory || (pinned && pin == model.UUID(h.Directory)))
	})
}

// adoptTimeline durably sets a blank node's timeline to a peer's. The nodes that it has met so far
// belong to the lost cluster, and are forgotten.
func (gate *Gate) adoptTimeline(h transport.Hello) (adopted bool, err error) {
	n := gate.node
	gate.mu.Lock()
	defer gate.mu.Unlock()
	if h.Timeline == 0 || !gate.isBlank() || (gate.IsBound() && h.Timeline != gate.ClusterFile().Timeline) {
		return false, nil
	}
	next := *gate.stored
	next.Timeline = h.Timeline
	next.Pins = nil
	if err := next.Save(n.Opts.FS, n.Opts.Dir); err != nil {
		return false, fmt.Errorf("node %s could not record the cluster's timeline: %w", n.ID(), err)
	}
	gate.stored = &next
	gate.Term.Store(uint64(h.Timeline))
	gate.timeline.undecided.Store(false)
	gate.disconnectOthers(transport.ErrOldTimeline)
	n.Opts.Logger.Info("the cluster that this node joins was restored or recovered", "timeline", uint64(h.Timeline))
	return true, nil
}

// disconnectOthers forgets the nodes that an empty node has met so far.
func (gate *Gate) disconnectOthers(reason error) {
	n := gate.node
	for _, id := range n.Roster.ForgetOthers(n.ID()) {
		for _, class := range transport.Classes {
			n.Links.Transport.Disconnect(id, class, reason)
		}
	}
}

// supersede stops every replica, and keeps the directory from being opened again. Otherwise the old
// members could form a majority of their own. It returns the reason.
func (gate *Gate) supersede(by raft.Term) error {
	n := gate.node
	reason := supersededError(n.Opts.Dir, by)
	if !gate.node.StopReplicas(reason) {
		return reason
	}
	gate.mu.Lock()
	defer gate.mu.Unlock()
	next := *gate.stored
	next.SupersededBy = by
	gate.stored = &next // a later write of the node file records it, if this one fails
	if err := next.Save(n.Opts.FS, n.Opts.Dir); err != nil {
		n.Opts.Logger.Error("could not record that this node is superseded; do not start it again", "err", err)
	}
	return reason
}
