package controller

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A leaving node asks the leaders of its placed groups whether they can do without it. The catalog can't tell,
// because a node stays able when one of its placed replicas fails (docs/internals/adr/0018).

const (
	// maxMajorityChecks is how many groups a leaving node asks at a time.
	maxMajorityChecks = 32
	// These are the ElectionTimeouts for one check, which may need an election, and for all of them.
	majorityCheckTimeouts, allMajorityChecksTimeouts = 3, 10
)

// ConfirmMajorities reports whether the leaders confirm that a majority works without this node. If not, its replicas
// move even with RestartsInPlace, and the groups that have refused count as dependent. Any goroutine.
func (c *Loop) ConfirmMajorities(ctx context.Context) bool {
	n := c.node
	ctx, cancel := context.WithTimeout(ctx, allMajorityChecksTimeouts*n.Opts.ElectionTimeout)
	defer cancel()
	s := c.State()
	stays := func(id raft.NodeID) bool { return id != n.ID() && s.Remains(id) && c.node.Links.Reaches(id) }
	var refused atomic.Bool
	var checks sync.WaitGroup
	slots := make(chan struct{}, maxMajorityChecks)
	for _, r := range n.DataReplicas() {
		g := s.Placed(r.ID())
		if g == nil || r.Failed() || !g.Members.IsVoter(n.ID()) {
			continue
		}
		if !g.HasMajority(stays) {
			continue // The catalog shows that it is dependent, and a check would hold up its moves.
		}
		slots <- struct{}{}
		checks.Go(func() {
			defer func() { <-slots }()
			if !c.confirmMajority(ctx, r) {
				refused.Store(true)
			}
		})
	}
	checks.Wait()
	if refused.Load() {
		c.policy.needed.Store(true)
		c.Notify()
	}
	return !refused.Load()
}

func (c *Loop) confirmMajority(ctx context.Context, r *replica.Replica) bool {
	brief, cancel := context.WithTimeout(ctx, majorityCheckTimeouts*c.node.Opts.ElectionTimeout)
	defer cancel()
	err := r.CheckStop(brief)
	switch {
	case err == nil, errors.Is(err, config.ErrGroupDropped):
		c.policy.copies.setNeedy(r.ID(), false)
		return true
	case ctx.Err() != nil: // The leader had no time to answer, so its last answer stands.
	case r.Role().Leader == raft.None: // Nothing can be copied without a leader, and a restart may be the cure.
	default:
		c.policy.copies.setNeedy(r.ID(), true)
	}
	return false
}

func (w *copyWatch) setNeedy(id raft.GroupID, needy bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.needy = slices.DeleteFunc(w.needy, func(x raft.GroupID) bool { return x == id })
	if needy {
		w.needy = append(w.needy, id)
	}
}
