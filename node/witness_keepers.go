package node

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/witness"
	"github.com/ledgerkv/ledgerkv/ledger"
)

// This file finds the replicas with which a closing node can leave its writes (docs/internals/adr/0019).

const (
	// keeperProbe, as the size of a copy, asks for one entry from a node that is not leaving.
	keeperProbe = 0
	// keeperWait, plus two round trips, is how long a peer has to learn that an entry is committed, and to answer.
	keeperWait = time.Second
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

func (r *replica) keepers(ctx context.Context, index Index) (k witness.Keepers) {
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
	keeps := map[NodeID]bool{}
	for i, m := range c.Members {
		// A peer may have begun to close since it answered.
		if x := r.node.catalog.state().Node(m.ID); m.ID != self && answers[i] == nil && (x == nil || !x.Leaving) {
			keeps[m.ID] = true
		}
		if m.Voter && errors.Is(answers[i], errPeerLeaves) {
			k.Leaving = append(k.Leaving, m.ID)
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
