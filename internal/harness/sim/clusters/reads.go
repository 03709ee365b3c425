package clusters

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file checks reads without a quorum. What a replica must have follows from the group's committed members and
// acknowledged writes, and never from what the replica believes. The checks draw no random numbers.

// reader is what the checks know about one set of a group's files on a host.
type reader struct {
	// id is the member that the files belong to.
	id node.NodeID
	// since is the index of the group's latest committed configuration when the files were created.
	since node.Index
	// answered is set by an answer, and reset by a crash. shown is the applied index of the last answer.
	answered bool
	shown    node.Index
	// interrupted: the host was stopped while this replica caught up.
	interrupted bool
}

// ended is a context that keeps a call from waiting.
var ended = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

// refusal returns why a local read gets no answer now, or nil.
func refusal(r *replica.Group) error { return cmp.Or(r.Serving(), r.WaitReplayed(ended)) }

// followConfigurations records the configurations that a replica is the first to commit.
func (g *group) followConfigurations(r *replica.Group) {
	if r.Committed() <= g.followed {
		return
	}
	g.followed = r.Committed()
	for _, next := range r.Ledger().Configurations() {
		if next.ID.Index <= g.followed && (len(g.history) == 0 || next.ID.Index > g.latest().ID.Index) {
			g.history = append(g.history, next)
		}
	}
}

// latest returns the last committed configuration.
func (g *group) latest() raft.ConfigurationEntry {
	if len(g.history) == 0 {
		return raft.ConfigurationEntry{}
	}
	return g.history[len(g.history)-1]
}

// admission returns the index at which a replica's membership began. A membership that had ended before the files were
// created does not count. For a replica that is no member yet, the index is the earliest that is still possible.
func (g *group) admission(x *reader) node.Index {
	lists := func(c raft.ConfigurationEntry) bool { return roleIn(c.Configuration, x.id) != outside }
	i := slices.IndexFunc(g.history, func(c raft.ConfigurationEntry) bool { return c.ID.Index >= x.since && lists(c) })
	if i < 0 {
		return g.followed
	}
	for i > 0 && lists(g.history[i-1]) {
		i--
	}
	return g.history[i].ID.Index
}

// noteOpening is called before a host opens a group.
func (h *host) noteOpening(g *group) {
	if _, err := h.disk.List(g.directory()); err != nil && !h.disk.Crashed() {
		h.noteNoFiles(g)
	}
}

// noteNoFiles records that a host's next replica of a group is a new one.
func (h *host) noteNoFiles(g *group) { h.readers[g] = &reader{id: h.id, since: g.latest().ID.Index} }

// checkReads tries a local read on each of a host's replicas.
func (h *host) checkReads() {
	if h.disk.Crashed() {
		return
	}
	for _, g := range h.cluster.groups {
		if r := h.replica(g); r != nil && g.Machine && !g.dropping {
			g.followConfigurations(r)
			h.checkRead(g, r)
		}
	}
}

func (h *host) checkRead(g *group, r *replica.Group) {
	x := h.readers[g]
	if x == nil || x.id != h.node.ID() {
		x = &reader{id: h.node.ID()}
		h.readers[g] = x
	}
	// A read of a group that has not begun also asks the catalog's quorum, and so may block. The node has already done
	// that since its start, which covers all that was written before.
	if r.ReplayState().Err == nil && r.WaitReplayed(ended) != nil {
		h.world.reached[notBegunAnswers]++
		if had := max(h.lost[g], x.shown); had > 0 {
			violate("early read: %v takes group %q for one that has not begun, but it had entry %d", h, g.Name, had)
		}
	}
	if err := refusal(r); err != nil {
		replaying := r.Applied() < x.shown
		if x.answered && !replaying && !h.rolledBack && roleIn(g.latest().Configuration, x.id) != outside {
			violate("refused read: %v has answered in group %q, and stops without a crash: %w", h, g.Name, err)
		}
		return
	}
	if want := max(g.admission(x), h.lost[g], x.shown); r.Applied() < want {
		violate("early read: %v answers at entry %d of group %q; it was admitted at %d, lost a disk at %d, and has shown %d",
			h, r.Applied(), g.Name, g.admission(x), h.lost[g], x.shown)
	}
	wasMember := func(c raft.ConfigurationEntry) bool {
		return c.ID.Index < g.admission(x) && roleIn(c.Configuration, x.id) != outside
	}
	if x.shown == 0 && slices.ContainsFunc(g.history, wasMember) {
		h.world.reached[returnedAnswers]++
	}
	if !x.answered {
		h.checkWrites(g)
	}
	x.answered = true
	x.shown = r.Applied()
}

// awaitAnswers requires that the members of every group come to answer local reads.
func (w *world) awaitAnswers() {
	w.await("refused read", func() error {
		for _, h := range w.main.members() {
			if err := h.answers(); err != nil {
				return err
			}
		}
		return nil
	})
}

// answers returns an error unless a host answers local reads in all groups of which it is a member.
func (h *host) answers() error {
	silent := filter(h.cluster.liveGroups(), func(g *group) bool {
		r := h.replica(g)
		return roleIn(g.latest().Configuration, h.id) != outside && (r == nil || refusal(r) != nil)
	})
	if len(silent) > 0 {
		return fmt.Errorf("%v does not answer in group %q", h, silent[0].Name)
	}
	return nil
}
