package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
)

// drainPoll is how often Drain asks whether the node still leads.
const drainPoll = 50 * time.Millisecond

// DrainOptions are the settings of [Client.Drain].
type DrainOptions struct {
	// Force drains the node even if a group has no majority without it.
	Force bool
}

// DrainResult is the outcome of [Client.Drain].
type DrainResult struct {
	// Moved are the groups that the node led.
	Moved []string
	// Warning names the groups for which DrainOptions.Force was needed, or is nil.
	Warning error
}

// Drain prepares a node for maintenance, and blocks until it leads no group. Until [Client.Undrain] or a restart,
// the node avoids leadership and reports that it is not ready. It keeps voting and serving. Drain ignores groups
// that were created with one replica, and needs the members right on all groups.
//
// In each group in which the node votes, the other ready voters must be a majority. Otherwise Drain fails with
// an *InvalidError, which wraps ErrNoMajority if opts.Force would override it. So of several concurrent calls in a
// cluster, all may fail. Drain fails with ErrNotFound for an unknown node.
//
// If ctx ends during the hand-over, the node stays drained.
func (c *Client) Drain(ctx context.Context, node string, opts DrainOptions) (DrainResult, error) {
	self, nodes, err := c.statusOfNode(ctx, node)
	if err != nil {
		return DrainResult{}, err
	}
	if _, err := checkDrain(self, nodes, opts); err != nil {
		return DrainResult{}, err
	}
	if err := c.callNode(ctx, self, rpc.VerbDrain, &rpc.DrainArgs{Drained: true}, &rpc.Empty{}); err != nil {
		return DrainResult{}, err
	}
	// Another node may have passed the first check at the same time.
	result, err := checkDrain(self, c.stillInService(ctx, nodes), opts)
	if err != nil {
		return DrainResult{}, errors.Join(ctx.Err(), c.revertDrain(ctx, self, err))
	}
	result.Moved, err = c.awaitHandOver(ctx, self)
	return result, err
}

// checkDrain fails unless the other nodes can do without self.
func checkDrain(self *NodeStatus, nodes []NodeStatus, opts DrainOptions) (DrainResult, error) {
	noLeader, noQuorum := drainRisks(self, nodes)
	switch {
	case noLeader != nil:
		return DrainResult{}, &InvalidError{Field: "drain", Problem: noLeader.Error() + silentEndpoints(nodes)}
	case noQuorum != nil && !opts.Force:
		problem := noQuorum.Error() + silentEndpoints(nodes)
		return DrainResult{}, &InvalidError{Field: "drain", Problem: problem, Err: ErrNoMajority}
	}
	return DrainResult{Warning: noQuorum}, nil
}

// stillInService returns those of the nodes that still respond and are not drained. It keeps their earlier status,
// because a hand-over makes replicas unready for a moment.
func (c *Client) stillInService(ctx context.Context, nodes []NodeStatus) []NodeStatus {
	ctx, cancel := c.statusContext(ctx)
	defer cancel()
	var endpoints []*endpoint
	for _, e := range c.known() {
		if slices.ContainsFunc(nodes, func(n NodeStatus) bool { return n.Reachable && n.Endpoint == e.address }) {
			endpoints = append(endpoints, e)
		}
	}
	serving := map[string]bool{}
	for _, n := range c.statusesOf(ctx, endpoints, map[string]string{}) {
		serving[n.ID] = n.Reachable && !isDrained(n.Unready)
	}
	return slices.DeleteFunc(slices.Clone(nodes), func(n NodeStatus) bool { return !serving[n.ID] })
}

// isDrained reports whether a node is drained. Its status says so only among the reasons why it is unready.
func isDrained(unready string) bool { return strings.Contains(unready, "the node is drained") }

// revertDrain returns a node to its earlier state, even if ctx is done. It returns the error for Drain.
func (c *Client) revertDrain(ctx context.Context, before *NodeStatus, refusal error) error {
	if isDrained(before.Unready) {
		return refusal
	}
	ctx, cancel := c.statusContext(context.WithoutCancel(ctx))
	defer cancel()
	if err := c.callNode(ctx, before, rpc.VerbDrain, &rpc.DrainArgs{}, &rpc.Empty{}); err != nil {
		return fmt.Errorf("%w; %s may still be drained, so undrain it: %w",
			fault.Reason(refusal), before.ID, fault.Reason(err))
	}
	return refusal
}

// Undrain reverses [Client.Drain]. It starts no leadership transfer.
func (c *Client) Undrain(ctx context.Context, node string) error {
	self, _, err := c.statusOfNode(ctx, node)
	if err != nil {
		return err
	}
	return c.callNode(ctx, self, rpc.VerbDrain, &rpc.DrainArgs{}, &rpc.Empty{})
}

func (c *Client) callNode(ctx context.Context, n *NodeStatus, verb rpc.Verb, args, result rpc.Message) error {
	r := newRequest("", verb, args, result)
	r.Repeatable = true
	return c.callEndpoint(ctx, n.Endpoint, r)
}

// statusOfNode returns the status of one node and of all.
func (c *Client) statusOfNode(ctx context.Context, id string) (*NodeStatus, []NodeStatus, error) {
	nodes, err := c.briefStatus(ctx)
	if err != nil {
		return nil, nil, err
	}
	members := map[string]string{} // client addresses by ID
	for i, n := range nodes {
		if n.Reachable && n.ID == id {
			return &nodes[i], nodes, nil
		}
		for _, g := range n.Groups {
			for _, m := range g.Members {
				members[m.ID] = cmp.Or(m.Client, members[m.ID], "an unknown address")
			}
		}
	}
	if address, isMember := members[id]; isMember {
		return nil, nil, fmt.Errorf("%s is unreachable at %s; a node is not drained after a restart", id, address)
	}
	ids := slices.Sorted(maps.Keys(members))
	return nil, nil, &InvalidError{Field: "node", Err: ErrNotFound,
		Problem: fmt.Sprintf("expected one of the nodes %s, found %q", strings.Join(ids, ", "), id)}
}

// awaitHandOver waits until the groups that a drained node led have other leaders, and returns their names.
func (c *Client) awaitHandOver(ctx context.Context, n *NodeStatus) (moved []string, _ error) {
	status := rpc.NodeStatus(n.Report)
	for first := true; ; first = false {
		var pending []string
		for _, g := range status.Groups {
			if isSoleReplica(n, g.Name) {
				continue
			}
			if g.Leader == n.ID && !slices.Contains(moved, g.Name) {
				moved = append(moved, g.Name)
			}
			if g.Leader == n.ID || (g.Leader == "" && slices.Contains(moved, g.Name)) {
				pending = append(pending, g.Name)
			}
		}
		if len(pending) == 0 && !first {
			return moved, nil
		}
		if err := clock.Sleep(ctx, drainPoll); err != nil {
			return moved, fmt.Errorf("%s is drained, but no other node has taken over %s yet; try again, or undrain it: %w",
				n.ID, strings.Join(pending, ", "), err)
		}
		status = rpc.NodeStatus{}
		if err := c.callNode(ctx, n, rpc.VerbStatus, &rpc.Empty{}, &status); err != nil {
			return moved, fmt.Errorf("%s is drained, but may still lead: %w", n.ID, err)
		}
		if !isDrained(status.Unready) {
			return moved, fmt.Errorf("%s was undrained or restarted meanwhile; drain it again", n.ID)
		}
	}
}

// replica returns the node's replica of a group, or nil.
func (n *NodeStatus) replica(group string) *GroupStatus {
	if i := slices.IndexFunc(n.Groups, func(g GroupStatus) bool { return g.Name == group }); i >= 0 {
		return &n.Groups[i]
	}
	return nil
}

// isSoleReplica reports whether a group was created at run time and has one member, so that it can't be handed over.
func isSoleReplica(n *NodeStatus, group string) bool {
	g := n.replica(group)
	cluster := n.Report.Cluster
	created := func(x GroupInfo) bool { return x.Name == group && !x.Declared }
	return g != nil && len(g.Members) == 1 && cluster != nil && slices.ContainsFunc(cluster.Groups, created)
}

// drainRisks returns errors that name the groups that no other node could lead, and those that
// would have no quorum without self. Only voters that are ready count, so drained ones don't.
func drainRisks(self *NodeStatus, nodes []NodeStatus) (noLeader, noQuorum error) {
	for _, g := range self.Groups {
		if isSoleReplica(self, g.Name) {
			continue
		}
		var voters, oldVoters []string
		for _, m := range g.Members {
			if m.Voter {
				voters = append(voters, m.ID)
			}
			if m.WasVoter {
				oldVoters = append(oldVoters, m.ID)
			}
		}
		leader, quorum := voterRisks(self.ID, g.Name, voters, nodes)
		if leader == nil && quorum == nil && errors.Join(voterRisks(self.ID, g.Name, oldVoters, nodes)) != nil {
			quorum = fmt.Errorf("group %s is changing its voters, and without %s the old voters (%s) have no quorum",
				g.Name, self.ID, strings.Join(oldVoters, ", "))
		}
		noLeader, noQuorum = errors.Join(noLeader, leader), errors.Join(noQuorum, quorum)
	}
	return noLeader, noQuorum
}

// voterRisks is drainRisks for one set of a group's voters.
func voterRisks(self, group string, voters []string, nodes []NodeStatus) (noLeader, noQuorum error) {
	var lacking []string
	for _, id := range voters {
		ready := func(n NodeStatus) bool {
			replica := n.replica(group)
			if n.ID != id || n.Unready != "" || replica == nil {
				return false
			}
			leaderless := replica.Role != "" && replica.Leader == "" // Only a warning while the replica is starting.
			return replica.Unready == "" && replica.Problem == "" && !leaderless
		}
		if id != self && !slices.ContainsFunc(nodes, ready) {
			lacking = append(lacking, id)
		}
	}
	others, why := len(voters)-1-len(lacking), ""
	if len(lacking) > 0 {
		why = fmt.Sprintf(" (down, unready or drained: %s)", strings.Join(lacking, ", "))
	}
	switch {
	case !slices.Contains(voters, self):
	case others == 0:
		noLeader = fmt.Errorf("no other voter could lead group %s%s", group, why)
	case others <= len(voters)/2:
		noQuorum = fmt.Errorf("without %s, group %s has %d of %d voters, which is no quorum%s",
			self, group, others, len(voters), why)
	}
	return noLeader, noQuorum
}
