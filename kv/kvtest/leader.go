package kvtest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ledgerkv/ledgerkv/node"
)

const (
	// waitLimit is how long a method waits for the cluster before it fails the test.
	waitLimit = time.Minute
	// attemptLimit bounds each attempt within that time.
	attemptLimit = 5 * time.Second
	pollInterval = 2 * time.Millisecond
)

var errNoLeader = errors.New("no node leads; is a majority running and connected?")

// await calls attempt until it succeeds, and fails the test after waitLimit.
func await(t testing.TB, what string, attempt func(context.Context) error) {
	t.Helper()
	for began := time.Now(); ; <-time.After(pollInterval) {
		ctx, cancel := context.WithTimeout(context.Background(), attemptLimit)
		err := attempt(ctx)
		cancel()
		if err == nil {
			return
		}
		if time.Since(began) > waitLimit {
			t.Fatalf("kvtest: %s: gave up after %v: %v", what, waitLimit, err)
		}
	}
}

// Leader waits until the cluster's first group has a leader, and returns the leader's node number.
// By default the first group is the store "kv". See [Cluster.LeaderOf].
func (c *Cluster) Leader() int {
	c.t.Helper()
	return c.LeaderOf(c.Host(0).Groups()[0].Name)
}

// LeaderOf waits until a majority of the group's voters confirms a leader, and returns the leader's
// node number. A leader that [Cluster.Isolate] has cut off from the majority is not returned;
// LeaderOf waits for its successor. The test fails if no leader is confirmed within a minute.
func (c *Cluster) LeaderOf(group string) (leader int) {
	c.t.Helper()
	if !c.hasGroup(group) {
		c.t.Fatalf("kvtest: the cluster has no group %q", group)
	}
	await(c.t, fmt.Sprintf("waiting for a leader of group %q", group), func(ctx context.Context) error {
		if leader = c.presumedLeader(group); leader < 0 {
			return errNoLeader
		}
		ctx, cancel := context.WithTimeout(ctx, 200*time.Millisecond+4*c.opts.Latency)
		defer cancel()
		g := c.Host(leader).Group(group)
		if g == nil { // It has just moved.
			return errNoLeader
		}
		if _, err := g.Read(ctx); err != nil {
			return err
		}
		if !g.Role().Ready { // It has become a follower, and another node confirmed the read.
			return errNoLeader
		}
		return nil
	})
	return leader
}

// hasGroup reports whether any node has opened a group.
func (c *Cluster) hasGroup(name string) bool {
	for i := range c.Size() {
		if c.Host(i).Group(name) != nil {
			return true
		}
	}
	return false
}

// presumedLeader returns the running node that claims to lead a group in the highest term, or -1.
func (c *Cluster) presumedLeader(group string) int {
	leader, term := -1, node.Term(0)
	for i := range c.Size() {
		if g := c.Host(i).Group(group); c.member(i).running && g != nil {
			if role := g.Role(); role.Ready && role.Term > term {
				leader, term = i, role.Term
			}
		}
	}
	return leader
}

// SetLeader transfers the leadership of every group on node i to that node, and waits for the transfers.
func (c *Cluster) SetLeader(i int) {
	c.t.Helper()
	for _, g := range c.Host(i).Node().Groups() {
		await(c.t, fmt.Sprintf("making %s the leader of group %q", c.ID(i), g.Name()), func(ctx context.Context) error {
			leader := c.LeaderOf(g.Name())
			if leader == i {
				return nil
			}
			group := c.Host(leader).Group(g.Name())
			// A wiped node's name still means its predecessor, and transfers to that would delay the replacement.
			id := c.Host(i).Node().ID()
			if !group.Members().Configuration.IsVoter(id) {
				return fmt.Errorf("%s is not a voter", id)
			}
			err := group.Transfer(ctx, id)
			return errors.Join(err, fmt.Errorf("%s leads", c.ID(leader)))
		})
	}
}

// hastenElections skips the first election timeout of a new cluster, by advancing the clock of node
// 0 until that node campaigns. It takes more than one step, as a node treats the first as a pause.
func (c *Cluster) hastenElections() {
	c.t.Helper()
	first := c.Host(0)
	step := 2 * max(first.Options().Node.ElectionTimeout, 500*time.Millisecond)
	await(c.t, "starting the cluster", func(context.Context) error {
		if slices.ContainsFunc(first.Node().Groups(), func(g *node.Group) bool { return g.Role().Term > 0 }) {
			return nil
		}
		// These clusters first need a steady leader of their catalog.
		if opts := first.Options(); !opts.Archive.RestoreIfEmpty && opts.Node.Voters == 0 {
			c.member(0).clock.skip(step)
		}
		return errNoLeader
	})
}
