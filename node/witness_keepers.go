package node

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/witness"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file finds the replicas with which a closing node can leave its writes (docs/internals/adr/0019).

const (
	// keeperProbe, as the size of a copy, asks for one entry from a node that is not leaving.
	keeperProbe = 0
	// keeperWait, plus two round trips, is how long a peer has to learn that an entry is committed, and to answer.
	keeperWait = time.Second
	// maxDroppedPerQuery keeps a query and its answer within maxJoinBytes.
	maxDroppedPerQuery = 4096
)

var errPeerLeaves = errors.New("the peer is about to stop")

func (w *witnessState) Keepers(ctx context.Context, entries map[GroupID]Index) map[GroupID]witness.Keepers {
	n := w.node
	ctx, cancel := context.WithTimeout(ctx, keeperWait+2*n.longestRoundTrip())
	defer cancel()
	found := map[GroupID]witness.Keepers{}
	var mu sync.Mutex
	var groups sync.WaitGroup
	for id, index := range entries {
		if r := n.replica(id); r != nil {
			groups.Go(func() {
				k := r.keepers(ctx, index)
				mu.Lock()
				defer mu.Unlock()
				found[id] = k
			})
		}
	}
	groups.Wait()
	return found
}

func (r *replica) keepers(ctx context.Context, index Index) witness.Keepers {
	self := r.node.ID()
	c := r.configuration.Load().Configuration
	answers := make([]error, len(c.Members))
	var calls sync.WaitGroup
	for i, m := range c.Members {
		if m.ID != self {
			calls.Go(func() { answers[i] = r.askKeeper(ctx, m.ID, index) })
		}
	}
	calls.Wait()
	var having, leaving []NodeID
	for i, m := range c.Members {
		if m.ID != self && answers[i] == nil {
			having = append(having, m.ID)
		}
		if m.Voter && errors.Is(answers[i], errPeerLeaves) {
			leaving = append(leaving, m.ID)
		}
	}
	k := r.node.keepersAmong(having, c)
	k.Leaving = leaving
	return k
}

// keepersAmong describes the peers that have answered that they have the writes of a group with the members c.
func (n *Node) keepersAmong(peers []NodeID, c raft.Configuration) (k witness.Keepers) {
	keeps := map[NodeID]bool{}
	for _, id := range peers {
		// A peer may have begun to close since it answered.
		if x := n.catalog.state().Node(id); x == nil || !x.Leaving {
			keeps[id] = true
		}
	}
	isKeeper := func(id NodeID) bool { return keeps[id] }
	k.Any = len(keeps) > 0
	k.Voter = slices.ContainsFunc(c.Voters(), isKeeper)
	// Of two voters, neither is a quorum.
	k.Continue = hasQuorum(c, isKeeper) || (len(c.Voters()) == 2 && k.Voter)
	return k
}

// askKeeper returns nil once a peer that is not leaving knows an entry to be committed. Merely holding the entry
// is not enough, because the peer's own last backup would leave it out.
func (r *replica) askKeeper(ctx context.Context, peer NodeID, index Index) error {
	before := max(index, r.ledger.BaseID().Index+1) - 1
	term, err := r.ledger.TermAt(before)
	for err == nil {
		raw, refusal := (&Group{r}).requestCopy(ctx, peer, EntryID{Index: before, Term: term}, keeperProbe)
		switch {
		case len(raw) > 0, errors.As(refusal, new(*ledger.CompactedError)):
			return nil
		case refusal != nil && !errors.Is(refusal, ErrBusy):
			return refusal
		}
		err = r.node.catalog.pause(ctx)
	}
	return err
}

func (w *witnessState) DroppedKeepers(ctx context.Context, ids []GroupID) map[GroupID]witness.Keepers {
	var answers []joinAnswer
	for some := range slices.Chunk(ids, maxDroppedPerQuery) {
		answers = append(answers, w.askMembers(ctx, w.otherMembers(), joinQuery{Probe: true, Dropped: some})...)
	}
	found := map[GroupID]witness.Keepers{}
	for _, id := range ids {
		own := w.closed.get(id).end
		if own == nil {
			found[id] = witness.Keepers{}
			continue
		}
		var having []NodeID
		for _, a := range answers {
			// Nobody knows what a dropped group has committed. But every acknowledged entry is in the log that would
			// win an election, so only a log that ends no earlier can stand in for this one.
			if end, kept := a.Dropped[id]; kept && !EntryID(end).Less(own.last) {
				having = append(having, a.Node)
			}
		}
		found[id] = w.node.keepersAmong(having, own.members)
	}
	return found
}

// keptEnds answers DroppedKeepers with the logs that this node has archived, or keeps for its archive. It does not
// block.
func (w *witnessState) keptEnds(ids []GroupID) map[GroupID]joinEntry {
	if len(ids) == 0 || !w.archiveExpected.Load() {
		return nil
	}
	waiting := w.DroppedReplicas()
	ends := map[GroupID]joinEntry{}
	for _, id := range ids {
		if r := w.closed.get(id); r.end != nil && (r.archived || slices.Contains(waiting, id)) {
			ends[id] = joinEntry(r.end.last)
		}
	}
	// This follows the read, so that a node which leaves later answers for those logs itself.
	if w.node.catalog.policy.leaving.Load() {
		return nil
	}
	return ends
}
