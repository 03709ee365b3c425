package joining

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/witness"
	"github.com/ledgerkv/ledgerkv/internal/node/controller"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file finds the replicas with which a closing node can leave its writes (docs/internals/adr/0019).

const (
	// keeperWait, plus two round trips, is how long a peer has to learn that an entry is committed, and to answer.
	keeperWait = time.Second
	// maxDroppedPerQuery keeps a query and its answer within maxJoinBytes.
	maxDroppedPerQuery = 4096
)

func (w *witnessState) Keepers(
	ctx context.Context, entries map[raft.GroupID]raft.Index,
) map[raft.GroupID]witness.Keepers {
	n := w.node
	ctx, cancel := context.WithTimeout(ctx, keeperWait+2*n.Links.LongestRoundTrip())
	defer cancel()
	found := map[raft.GroupID]witness.Keepers{}
	var mu sync.Mutex
	var groups sync.WaitGroup
	for id, index := range entries {
		if r := n.Replica(id); r != nil {
			groups.Go(func() {
				k := w.keepers(ctx, r, index)
				mu.Lock()
				defer mu.Unlock()
				found[id] = k
			})
		}
	}
	groups.Wait()
	return found
}

func (w *witnessState) keepers(ctx context.Context, r *replica.Replica, index raft.Index) witness.Keepers {
	self := w.node.ID()
	c := r.Members().Configuration
	answers := make([]error, len(c.Members))
	var calls sync.WaitGroup
	for i, m := range c.Members {
		if m.ID != self {
			calls.Go(func() { answers[i] = r.AskKeeper(ctx, m.ID, index) })
		}
	}
	calls.Wait()
	var having, leaving []raft.NodeID
	for i, m := range c.Members {
		if m.ID != self && answers[i] == nil {
			having = append(having, m.ID)
		}
		if m.Voter && errors.Is(answers[i], replica.ErrPeerLeaves) {
			leaving = append(leaving, m.ID)
		}
	}
	k := w.node.keepersAmong(having, c)
	k.Leaving = leaving
	return k
}

// keepersAmong describes the peers that have answered that they have the writes of a group with the members c.
func (n *Joining) keepersAmong(peers []raft.NodeID, c raft.Configuration) (k witness.Keepers) {
	keeps := map[raft.NodeID]bool{}
	for _, id := range peers {
		// A peer may have begun to close since it answered.
		if x := n.catalog.State().Node(id); x == nil || !x.Leaving {
			keeps[id] = true
		}
	}
	isKeeper := func(id raft.NodeID) bool { return keeps[id] }
	k.Any = len(keeps) > 0
	k.Voter = slices.ContainsFunc(c.Voters(), isKeeper)
	// Of two voters, neither is a quorum.
	k.Continue = controller.HasQuorum(c, isKeeper) || (len(c.Voters()) == 2 && k.Voter)
	return k
}

func (w *witnessState) DroppedKeepers(ctx context.Context, ids []raft.GroupID) map[raft.GroupID]witness.Keepers {
	var answers []joinAnswer
	for some := range slices.Chunk(ids, maxDroppedPerQuery) {
		answers = append(answers, w.askMembers(ctx, w.otherMembers(), joinQuery{Probe: true, Dropped: some})...)
	}
	found := map[raft.GroupID]witness.Keepers{}
	for _, id := range ids {
		own := w.EndOf(id)
		if own == nil {
			found[id] = witness.Keepers{}
			continue
		}
		var having []raft.NodeID
		for _, a := range answers {
			// Nobody knows what a dropped group has committed. But every acknowledged entry is in the log that would
			// win an election, so only a log that ends no earlier can stand in for this one.
			if end, kept := a.Dropped[id]; kept && !raft.EntryID(end).Less(own.Last) {
				having = append(having, a.Node)
			}
		}
		found[id] = w.node.keepersAmong(having, own.Members)
	}
	return found
}

// keptEnds answers another member's DroppedKeepers. It does not block.
func (w *witnessState) keptEnds(ids []raft.GroupID) map[raft.GroupID]joinEntry {
	ends := map[raft.GroupID]joinEntry{}
	for id, last := range w.KeptEnds(ids) {
		ends[id] = joinEntry(last)
	}
	return ends
}
