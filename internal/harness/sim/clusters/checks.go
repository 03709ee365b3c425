package clusters

import (
	"errors"
	"strconv"

	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node"
)

// This file has the checks that hold at all times. See also observer.go and writes.go.

// checkError requires that a fault explains an error of the node.
func (h *host) checkError(err error) {
	switch {
	case err == nil:
	case h.stray && errors.Is(err, node.ErrOtherCluster):
		h.stopped = true
	case !h.disk.Crashed() && !h.full:
		violate("%v fails on a healthy disk: %w", h, err)
	}
}

func (h *host) checkBinding(id string) {
	if h.boundTo != "" && id != h.boundTo {
		violate("the directory of %v was bound to cluster %s, and now to %q", h, h.boundTo, id)
	}
	h.boundTo = id
	if id == "" || h.stray {
		return
	}
	if h.cluster.id != "" && h.cluster.id != id {
		violate("split: %v is in cluster %s, and its peers are in %s", h, id, h.cluster.id)
	}
	h.cluster.id = id
	if w := h.world; w.twin != nil && w.twin.id == w.main.id {
		violate("two clusters have the ID %s", id)
	}
}

func checkFrame(from, to *host) {
	if from.cluster != to.cluster || (from.boundTo != to.boundTo && from.boundTo != "" && to.boundTo != "") {
		violate("a frame passes between two clusters, from %v to %v", from, to)
	}
}

// checkGroupID learns the ID of a group that was created at run time. Its settings have its number.
func (c *cluster) checkGroupID(listed node.ClusterGroup) {
	number, err := strconv.Atoi(listed.Placement.Settings)
	if err != nil {
		violate("the settings of group %q have changed: %w", listed.Name, err)
	}
	g := c.groups[number]
	if other := c.group(listed.ID); other != nil && other != g {
		violate("group %q reuses the ID %d of %q", g.Name, listed.ID, other.Name)
	}
	if g.ID != 0 && g.ID != listed.ID {
		violate("group %q was created twice, with the IDs %d and %d", g.Name, g.ID, listed.ID)
	}
	g.ID = listed.ID
}

func (h *host) checkReplica(r *replica.Group) {
	state, g := r.Role(), h.cluster.group(r.ID())
	if !errors.Is(state.Err, node.ErrGroupDropped) {
		h.checkError(state.Err)
	}
	if !state.Ready || h.stray {
		return
	}
	h.checkFormat(r, g)
	h.cluster.checkBallot(ballot{group: g.ID, term: state.Term}, h.id)
	members := r.Members()
	if members.ID.Index > r.Committed() || members.ID.Index < g.committed.ID.Index || g.dropping {
		return
	}
	g.committed = members
	for _, x := range h.cluster.hosts {
		if (!x.mayVote || g.barred[x]) && members.Configuration.IsVoter(x.id) {
			violate("%v has a vote in group %q that nobody has asked for: %v", x, g.Name, members.Configuration)
		}
	}
}

// checkRemoval is called before a file is removed. A copy of a disk may hold a replica that was retired.
func (h *host) checkRemoval(path string) {
	for _, g := range h.cluster.groups {
		if path != g.directory() {
			continue
		}
		// The leader may have committed the removal since its last tick.
		for _, other := range h.cluster.hosts {
			if other != h && other.replica(g) != nil {
				other.checkReplica(other.replica(g))
			}
		}
		if !g.dropping && !h.rolledBack && g.committed.Configuration.IsVoter(h.id) {
			violate("%v deletes the files of group %q, in which it votes", h, g.Name)
		}
		h.world.reached[filesDeleted]++
		h.noteNoFiles(g)
	}
}
