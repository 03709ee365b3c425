package joining

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/cluster/witness"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file lets the members tell each other that they keep a record in an archive (docs/internals/adr/0019).

// queryRoundTrips covers a query's connection, its handshakes and its answer.
const queryRoundTrips = 5

// recordState is what the members have said of their records.
type recordState struct {
	// written is set by NoteRecord, and missed is the next result of RecordWasMissed.
	written, missed atomic.Bool
	// callers has the next result of RecordedCallers as its keys.
	callers sync.Map
}

func (w *witnessState) NoteRecord() { w.records.written.Store(true) }

func (w *witnessState) RecordWasMissed() bool { return w.records.missed.Swap(false) }

func (w *witnessState) RecordedCallers() (ids []raft.NodeID) {
	for id := range w.records.callers.Range {
		w.records.callers.Delete(id)
		ids = append(ids, id.(raft.NodeID))
	}
	return ids
}

func (w *witnessState) AskForRecords(
	ctx context.Context, peers []witness.Member, missed []raft.NodeID,
) map[raft.NodeID]bool {
	answers := map[raft.NodeID]bool{}
	query := joinQuery{Probe: true, Recorded: w.records.written.Load(), Missed: missed}
	for _, a := range w.askMembers(ctx, peers, query) {
		answers[a.Node] = a.Recorded
	}
	return answers
}

// askMembers returns the answers of those of some peers that are connected, and answer in time.
func (w *witnessState) askMembers(ctx context.Context, peers []witness.Member, query joinQuery) (answers []joinAnswer) {
	n := w.node
	var addresses []string
	for _, m := range peers {
		if n.Links.IsConnected(m.ID) {
			addresses = append(addresses, m.Address)
		}
	}
	addresses = distinctAddresses(addresses)
	if len(addresses) == 0 || !n.Locator.canAsk() {
		return nil
	}
	addresses = addresses[:min(len(addresses), maxSeedAddresses)]
	ctx, cancel := context.WithTimeout(ctx, keeperWait+queryRoundTrips*n.Links.LongestRoundTrip())
	defer cancel()
	for _, a := range n.Join.askAll(ctx, addresses, query, patience{}) {
		if n.Join.isFromCluster(a) { // The address may have passed to any other node.
			answers = append(answers, a)
		}
	}
	return answers
}

// noteQuery takes what another member says of the records.
func (w *witnessState) noteQuery(caller raft.NodeID, q *joinQuery) {
	if slices.Contains(q.Missed, w.node.ID()) {
		w.records.missed.Store(true)
	}
	if q.Recorded && w.ExpectsArchive() { // Otherwise nothing would empty the set.
		w.records.callers.Store(caller, true)
	}
}
