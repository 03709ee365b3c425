package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// DeclineLeadership sets whether this node avoids being a leader. A node that declines leadership
// tries to transfer the leadership of the groups that it leads, refuses transfers to itself, and
// starts elections later than usual. The node keeps voting and serving, and can still be elected.
// The call does not block.
func (n *Runtime) DeclineLeadership(decline bool) {
	n.declines.Store(decline)
	for _, r := range n.Replicas() {
		r.tell(declineChanged{})
	}
}

// DeclinesLeadership returns the value last passed to [Runtime.DeclineLeadership].
func (n *Runtime) DeclinesLeadership() bool { return n.declines.Load() }

// Drain prepares the node for closing. Closing a drained node does not make any write in the
// cluster fail with ErrUncertain. After the call, this node avoids being a leader (see
// [Runtime.DeclineLeadership]) and refuses new writes. A write that this node would otherwise accept
// or forward fails with ErrClosed. Other nodes forward their writes to the next leader. The node
// keeps replicating and serving reads. Drain can't be undone.
//
// Drain blocks until the writes that this node has accepted or forwarded have finished. If other
// nodes have forwarded writes to this node, Drain also waits a limited time for those nodes to
// receive the responses. Drain fails if ctx is done before the writes finish, which can happen in a
// group without a quorum. Transfer leadership before you call Drain, because a group accepts no
// writes while its leader is draining.
func (n *Runtime) Drain(ctx context.Context) error {
	replicas := n.Replicas()
	errs := make([]error, len(replicas))
	var groups sync.WaitGroup
	for i, r := range replicas {
		groups.Go(func() { errs[i] = r.drain(ctx) })
	}
	groups.Wait()
	return errors.Join(errs...)
}

func (r *Replica) drain(ctx context.Context) error {
	r.proposals.Draining.Store(true)
	r.tell(stopLeading{})
	r.flushCalls(ctx)
	err := r.pollUntil(ctx, r.idle)
	r.flushCalls(ctx)
	if err == nil {
		// idle misses a write whose answer the receiver is handling. The round trips came after that.
		err = r.pollUntil(ctx, r.idle)
	}
	if err != nil {
		return fmt.Errorf("node: writes of group %q are still in flight: %w", r.opts.Name, err)
	}
	return nil
}

// pollUntil checks done at every tick, until it holds or the replica has stopped.
func (r *Replica) pollUntil(ctx context.Context, done func() bool) error {
	for (&Group{r}).usable() == nil && !done() {
		if err := clock.Sleep(ctx, r.Node.Opts.TickInterval); err != nil {
			return err
		}
	}
	return nil
}

// idle reports whether no write waits for its outcome. It checks the stages in the order in which a
// write passes them.
func (r *Replica) idle() bool {
	if !r.proposals.Empty() || !r.proposals.Appending.TryLock() {
		return false
	}
	r.proposals.Appending.Unlock()
	if g := (&Group{r}); g.Role().Role == raft.Leader && g.Applied() < r.Ledger.Last().Index {
		return false
	}
	return r.waiting.First() == 0 && !r.calls.hasWrites() && !r.readWaiting.HasWrites() && !r.apply.answering.Load()
}

func (s *calls) hasWrites() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.open {
		if c.pending.Kind != raft.KindFormat {
			return true
		}
	}
	return false
}

// flushCalls makes a round trip to each reachable member, and repeats it while the member still
// considers this node the leader. Calls and answers travel in order. So afterwards every write that
// the member has forwarded has arrived here, and every answer queued here has arrived there. It
// gives up on a member after an election timeout and two round trips.
func (r *Replica) flushCalls(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, r.Node.Opts.ElectionTimeout+2*r.Node.Links.LongestRoundTrip())
	defer cancel()
	members := r.configuration.Load().Configuration
	links := slices.DeleteFunc(r.Node.Peers(), func(p model.PeerState) bool {
		_, member := members.Member(p.ID)
		return !member || !p.Connected || !p.Heard || !r.Node.Links.HasLink(p.ID)
	})
	hasSuccessor := slices.ContainsFunc(links, func(p model.PeerState) bool { return members.IsVoter(p.ID) })
	var trips sync.WaitGroup
	for _, p := range links {
		trips.Go(func() {
			_ = r.pollUntil(ctx, func() bool { return r.leaderAt(ctx, p.ID) != r.Node.ID() || !hasSuccessor })
		})
	}
	trips.Wait()
}

// leaderAt asks a peer for the leader. It returns raft.None if the peer leads, knows no leader or
// does not answer. The question is a request for format 0, which every version refuses.
func (r *Replica) leaderAt(ctx context.Context, peer raft.NodeID) raft.NodeID {
	p := r.Node.newFormatProposal(0)
	err := r.calls.send(r, peer, p)
	if err == nil {
		_, err = p.Wait(ctx)
	}
	if refusal, ok := errors.AsType[*raft.NotLeaderError](err); ok {
		return refusal.Leader
	}
	return raft.None
}
