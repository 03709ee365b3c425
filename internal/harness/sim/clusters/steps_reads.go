package clusters

import (
	"github.com/ledgerkv/ledgerkv/raft"
)

// moveAndReturn creates a group, moves one of its replicas away, and moves it back after more writes. The group's log
// then lists the node twice, and only the second time counts.
func (w *world) moveAndReturn() bool {
	c := w.main
	w.settle()
	if len(c.with(voter)) < 3 {
		return false
	}
	w.createWithOneOf([]int{1, 2, len(c.with(voter)) - 1})
	w.settle()
	g := c.groups[len(c.groups)-1]
	votes := func(h *host) bool { return g.committed.Configuration.IsVoter(h.id) }
	from := pick(w.random, filter(c.with(voter), votes))
	to := pick(w.random, filter(c.with(voter), func(h *host) bool { return !votes(h) }))
	for range 2 + w.random.IntN(2) {
		w.changeOneGroup(g, raft.MemberChange{
			Kind: raft.AddLearner, ID: to.id, Address: to.address(), Promote: true, Replaces: from.id,
		}, voter)
		w.sleep(w.upTo(3 * electionTimeout))
		from, to = to, from
	}
	return true
}

// restartAlone stops all members cleanly, and starts one. It must answer local reads without the others.
func (w *world) restartAlone() bool {
	w.pauseFaults()
	w.settle()
	w.awaitAnswers()
	members := w.main.members()
	for _, h := range members {
		h.close()
		h.off = true
	}
	first := pick(w.random, members)
	first.off = false
	w.await("refused read after a clean restart", first.answers)
	for _, h := range members {
		h.off = false
	}
	w.calm = false
	return true
}

// maybeRestartHalfway sometimes stops a host on which a new replica has a part of its data. It does so once for each.
func (h *host) maybeRestartHalfway() {
	w := h.world
	for _, g := range h.cluster.groups {
		r, x := h.replica(g), h.readers[g]
		if r == nil || x == nil || x.interrupted {
			continue
		}
		halfway := r.Ledger().Last().Index > 0 && x.shown == 0 && r.Applied() < g.last
		if !halfway || !w.oneIn(4) {
			continue
		}
		x.interrupted = true
		w.reached[restartedHalfway]++
		if w.oneIn(2) {
			h.close()
		} else {
			h.stop(w.oneIn(2))
		}
	}
}
