package clusters

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/raft"
)

// settle waits until the clusters are as the operator wants them, and checks their data.
func (w *world) settle() bool {
	if w.deployment != nil {
		return w.deployment.settle()
	}
	for _, c := range []*cluster{w.twin, w.main} {
		if c == nil {
			continue
		}
		w.await("no convergence", c.divergence)
		for _, h := range c.hosts {
			h.established = h.role == voter
			h.mayVote = h.role == voter
			h.rolledBack = false
		}
		for _, g := range c.liveGroups() {
			g.committed = c.leader(g).replica(g).Members()
			for _, h := range c.members() {
				g.barred[h] = g.roleOf(h) != voter
				if roleIn(g.committed.Configuration, h.id) != outside {
					h.checkWrites(g)
				}
			}
		}
	}
	w.tracef("converged")
	w.fragile = false
	return true
}

// divergence returns a difference between the cluster and the operator's intent, or nil.
func (c *cluster) divergence() error {
	members := c.members()
	for _, h := range members {
		if !h.up() {
			return fmt.Errorf("%v is down", h)
		}
		if err := h.node.Joining(); err != nil {
			return fmt.Errorf("%v: %w", h, err)
		}
	}
	for _, g := range c.groups {
		if err := c.groupDivergence(g, members); err != nil {
			return fmt.Errorf("group %q: %w", g.Name, err)
		}
	}
	for _, h := range members {
		if err := c.catalogDivergence(h, members); err != nil {
			return fmt.Errorf("the catalog on %v: %w", h, err)
		}
	}
	return nil
}

func (c *cluster) groupDivergence(g *group, members []*host) error {
	if g.dropping {
		open := filter(members, func(h *host) bool { return h.replica(g) != nil })
		return need(len(open) == 0, "it is dropped, and open on %v", open)
	}
	leader := c.leader(g)
	if leader == nil || g.last == 0 {
		return fmt.Errorf("it has no leader, or takes no writes")
	}
	active := leader.replica(g).Members()
	roleOf := g.roleOf
	if g.replicas > 0 {
		want, got := min(g.replicas, len(c.with(voter))), len(active.Configuration.Voters())
		if got < want || (got > want && !g.mayExceed) {
			return fmt.Errorf("expected %d voters, found %v", want, active.Configuration)
		}
		roleOf = func(h *host) role {
			if roleIn(active.Configuration, h.id) == outside {
				return outside
			}
			return h.role
		}
	}
	if err := compareRoles(active.Configuration, members, roleOf); err != nil {
		return err
	}
	for _, h := range members {
		switch r := h.replica(g); {
		case roleOf(h) == outside:
			if r != nil && !g.declared {
				return fmt.Errorf("%v keeps a replica, and is no member", h)
			}
		case r == nil || r.Applied() < max(g.last, active.ID.Index) || r.Recovering() != nil:
			return fmt.Errorf("%v has not caught up", h)
		}
	}
	return nil
}

func compareRoles(c raft.Configuration, members []*host, roleOf func(*host) role) error {
	count := 0
	for _, h := range members {
		if m, _ := c.Member(h.id); roleIn(c, h.id) != roleOf(h) || m.Promote {
			return fmt.Errorf("expected %v as %s, found %v", h, cmp.Or(roleOf(h), "no member"), c)
		}
		if roleOf(h) != outside {
			count++
		}
	}
	return need(count == len(c.Members) && !c.Joint, "expected %d members, found %v", count, c)
}

func (c *cluster) catalogDivergence(h *host, members []*host) error {
	view := h.node.Cluster()
	if err := cmp.Or(view.Unavailable, need(view.ID != "", "the cluster has no ID")); err != nil {
		return err
	}
	if len(c.hosts) == 1 && len(view.Nodes) == 0 {
		return nil // A node that is alone needs no catalog.
	}
	var listed raft.Configuration
	for _, n := range view.Nodes {
		listed.Members = append(listed.Members, raft.Member{ID: n.ID, Voter: n.Voter})
	}
	slices.SortFunc(listed.Members, func(a, b raft.Member) int { return cmp.Compare(a.ID, b.ID) })
	roleOf := func(h *host) role { return h.role }
	if err := cmp.Or(compareRoles(listed, members, roleOf), compareRoles(view.Catalog, members, roleOf)); err != nil {
		return err
	}
	for _, x := range view.Groups {
		g := c.group(x.ID)
		if g == nil || g.dropping || !x.Members.Equal(c.leader(g).replica(g).Members().Configuration) {
			return fmt.Errorf("it lists group %q with %v", x.Name, x.Members)
		}
		if want := cmp.Or(g.replicas, len(x.Members.Voters())); x.IntendedVoters != want {
			return fmt.Errorf("group %q is to have %d voters, expected %d", x.Name, x.IntendedVoters, want)
		}
	}
	return need(len(view.Groups) == len(c.liveGroups()), "it lists %d groups", len(view.Groups))
}

// awaitIdle requires that the members delete the dropped groups, and that their catalog loops come to rest.
func (w *world) awaitIdle() {
	w.writesPaused = true
	w.await("the cluster does not come to rest", func() error {
		for _, h := range w.main.members() {
			if w.now < h.catalogTurnAt+3*electionTimeout {
				return fmt.Errorf("the catalog loop of %v keeps turning", h)
			}
			for _, g := range w.main.groups {
				if _, err := h.disk.List(g.directory()); g.dropped && err == nil {
					return fmt.Errorf("%v keeps the files of the dropped group %q", h, g.Name)
				}
			}
		}
		return nil
	})
	w.settle()
}
