package node

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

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

// confirmMajorities reports whether the leaders confirm that a majority works without this node. If not, its replicas
// move even with RestartsInPlace, and the groups that have refused count as dependent. Any goroutine.
func (c *catalogLoop) confirmMajorities(ctx context.Context) bool {
	n := c.node
	ctx, cancel := context.WithTimeout(ctx, allMajorityChecksTimeouts*n.opts.ElectionTimeout)
	defer cancel()
	s := c.state()
	stays := func(id NodeID) bool { return id != n.ID() && s.Remains(id) && c.reaches(id) }
	var refused atomic.Bool
	var checks sync.WaitGroup
	slots := make(chan struct{}, maxMajorityChecks)
	for _, r := range n.dataReplicas() {
		g := s.Placed(r.opts.ID)
		if g == nil || r.failed() || !g.Members.IsVoter(n.ID()) {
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
		c.loop.notify()
	}
	return !refused.Load()
}

func (c *catalogLoop) confirmMajority(ctx context.Context, r *replica) bool {
	brief, cancel := context.WithTimeout(ctx, majorityCheckTimeouts*c.node.opts.ElectionTimeout)
	defer cancel()
	stop := changeRequest{changes: []MemberChange{{Kind: raft.StopMember, ID: c.node.ID()}}, checkOnly: true}
	_, err := (&Group{r}).requestChange(brief, stop)
	switch {
	case err == nil, errors.Is(err, ErrGroupDropped):
		c.policy.copies.setNeedy(r.opts.ID, false)
		return true
	case ctx.Err() != nil: // The leader had no time to answer, so its last answer stands.
	case r.roles.load().Leader == raft.None: // Nothing can be copied without a leader, and a restart may be the cure.
	default:
		c.policy.copies.setNeedy(r.opts.ID, true)
	}
	return false
}

func (w *copyWatch) setNeedy(id GroupID, needy bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.needy = slices.DeleteFunc(w.needy, func(x GroupID) bool { return x == id })
	if needy {
		w.needy = append(w.needy, id)
	}
}
