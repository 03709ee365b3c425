package cluster

import (
	"context"
	"errors"
	"slices"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// clusterChange is the state of a membership change that goes through the cluster's catalog.
type clusterChange struct {
	sent sentChanges
	// recorded is set once the catalog has the change, and applied once the groups on all nodes have made it.
	recorded, applied bool
	// placed are the affected groups that are on only some nodes.
	placed []string
}

// inCluster records a goal in the catalog, and waits for the groups to reach it.
func (c *MemberCommand) inCluster(
	ctx context.Context, call *cli.Call, cl *client.Client, nodes []client.NodeStatus, w goal,
) error {
	cluster, err := currentCluster(ctx, cl, nodes)
	if err != nil {
		return c.conn.Explain(err)
	}
	everywhere, placed := affectedGroups(&cluster, groupsOn(nodes), w.nodes...)
	groups := slices.Concat(everywhere, placed)
	if err := c.firstRefusal(ctx, cl, everywhere, w); err != nil {
		return c.refuseAll(call, groups, err)
	}
	asked := clusterChange{placed: placed, recorded: isReplacing(&cluster, w)}
	whole := w
	partial := w.only != nil && hasNodes(&cluster, w.nodes)
	if partial {
		w = forMembers(w)
	}
	changes, err := neededChanges(ctx, cl, everywhere, placed, whole)
	switch {
	case asked.recorded:
	case errors.Is(err, errPartlyAdded), err != nil && partial:
		return c.inGroups(ctx, call, cl, groups, w, clusterChange{})
	case err != nil: // It is no goal for the whole cluster. Each group has its own outcome.
		return c.inGroups(ctx, call, cl, everywhere, w, clusterChange{})
	case len(changes) == 0 && len(cluster.Nodes) > 0: // The node may be in the catalog, but in no group.
		changes, err = catalogChanges(&cluster, w)
		if err != nil && len(groups) == 0 {
			return err
		}
		if len(groups) > 0 {
			stays := func(c client.MemberChange) bool { return c.Kind != client.RemoveMember }
			changes = slices.DeleteFunc(changes, stays)
		}
		if len(changes) == 0 && c.force && w.forced != nil {
			changes = w.forced
			w.finalError = nil
		}
	}
	if len(changes) > 0 && !asked.recorded {
		for i := range changes {
			changes[i].Force = c.force
		}
		switch err := asked.send(ctx, cl, changes, w); {
		case err == nil:
		case asked.sent.uncertain > 0:
			return c.failAll(call, groups, asked.sent.explain(err), "")
		case len(placed) == 0 && (errors.Is(err, client.ErrUnsupported) || errors.Is(err, client.ErrDenied)):
			// The user may have the right on each group. A placed group would shrink instead of moving.
			return c.fanOut(ctx, call, cl, groups, w)
		default:
			return c.refuseAll(call, groups, err)
		}
	}
	return c.inGroups(ctx, call, cl, groups, w, asked)
}

// hasNodes reports whether all the nodes are in the cluster.
func hasNodes(cluster *model.ClusterInfo, ids []string) bool {
	for _, id := range ids {
		if !slices.ContainsFunc(cluster.Nodes, func(n model.NodeInfo) bool { return n.ID == id }) {
			return false
		}
	}
	return true
}

// errPartlyAdded means that a node can't be added to the cluster as a learner, because it votes in a group.
var errPartlyAdded = errors.New("the node votes in some groups")

// neededChanges returns the changes that groups lack for a goal, at most one for each node. It fails if a group
// that should be on all nodes can't reach the goal.
func neededChanges(
	ctx context.Context, cl *client.Client, everywhere, placed []string, w goal,
) (changes []client.MemberChange, _ error) {
	votes := map[string]bool{}
	for i, group := range slices.Concat(everywhere, placed) {
		m, err := cl.LeaderMembers(ctx, group)
		if err != nil {
			continue // The wait for this group reports it.
		}
		needed, err := w.changes(group, m)
		if err != nil && i < len(everywhere) {
			return nil, err
		}
		if w.only != nil {
			needed, _ = forMembers(w).changes(group, m) // Only a missing member makes it fail.
		}
		for _, x := range m.Members {
			votes[x.ID] = votes[x.ID] || x.Voter
		}
		if w.replaces && len(changes) > 0 { // The two steps of one group must not mix with those of another.
			continue
		}
		for _, c := range needed {
			if !slices.ContainsFunc(changes, func(x client.MemberChange) bool { return x.ID == c.ID }) {
				changes = append(changes, c)
			}
		}
	}
	for _, c := range changes {
		if c.Kind == client.AddLearner && votes[c.ID] {
			return nil, errPartlyAdded
		}
	}
	return changes, nil
}

// catalogChanges returns the changes that the catalog's list of nodes lacks for a goal. It has no priorities.
func catalogChanges(cluster *model.ClusterInfo, w goal) ([]client.MemberChange, error) {
	if isReplacing(cluster, w) {
		return nil, nil
	}
	var m client.Members
	for _, n := range cluster.Nodes {
		m.Members = append(m.Members, client.Member{ID: n.ID, Peer: n.Peer, Voter: n.Voter})
	}
	return w.changes("the cluster", m)
}

// isReplacing reports whether the goal is a replacement that the cluster has begun.
func isReplacing(cluster *model.ClusterInfo, w goal) bool {
	return w.replaces && slices.ContainsFunc(cluster.Nodes, func(n model.NodeInfo) bool {
		return n.ID == w.nodes[0] && n.ReplacedBy == w.nodes[1]
	})
}

// send requests the changes until they are recorded. Moving replicas can take longer than a request may.
func (a *clusterChange) send(ctx context.Context, cl *client.Client, changes []client.MemberChange, w goal) error {
	for {
		err := cl.ChangeCluster(ctx, changes)
		a.applied = err == nil
		a.recorded = a.applied
		if errors.Is(err, client.ErrUncertain) && len(a.placed) > 0 && changes[0].Kind != client.SetPriority {
			a.recorded = catalogHas(ctx, cl, w)
		}
		if a.recorded {
			a.sent = sentChanges{committed: true}
			return nil
		}
		if err := a.sent.note(err); err != nil {
			return err
		}
	}
}

// catalogHas reports whether the catalog's list of nodes is known to agree with a goal.
func catalogHas(ctx context.Context, cl *client.Client, w goal) bool {
	cluster, err := cl.Cluster(ctx)
	if errors.Is(err, client.ErrDenied) {
		brief, cancel := context.WithTimeout(ctx, connect.StatusWait(ctx))
		defer cancel()
		var nodes []client.NodeStatus
		nodes, err = cl.Status(brief)
		cluster = reportedCluster(nodes)
	}
	if err != nil || len(cluster.Nodes) == 0 {
		return false
	}
	changes, err := catalogChanges(&cluster, w)
	return err == nil && len(changes) == 0
}

// goalIn returns the goal for a group. While the cluster is changing the group, the goal only waits.
func (a *clusterChange) goalIn(group string, w goal) goal {
	placed := slices.Contains(a.placed, group)
	if !a.recorded || (a.applied && !placed) {
		return w
	}
	pending := false
	waits := w
	waits.changes = func(group string, m client.Members) ([]client.MemberChange, error) {
		changes, err := w.changes(group, m)
		pending = len(changes) > 0
		if placed { // It need not have all the nodes of the goal.
			return nil, nil
		}
		return nil, err
	}
	waits.remaining = func(m client.Members) string {
		if pending {
			return membersChanging
		}
		return w.remaining(m)
	}
	return waits
}
