package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/lookup"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

// Each restore or recovery begins a cluster of its own. So its first node asks the peers and seeds in its settings
// whether one of them is a rival: a node from another restore or recovery. It listens before it asks, so of two
// that start together at least one finds the other.

const rivalAdvice = "restore or recover on one node only, and let the others join it with empty directories"

// mayHaveRival reports whether this node began its timeline, and no other has joined it.
func (ni *nodeIdentity) mayHaveRival() bool {
	n := ni.node
	ni.mu.Lock()
	defer ni.mu.Unlock()
	_, queries := n.transport.(transport.Querier)
	switch {
	case !queries || n.opts.Manual || len(ni.timeline.formerPeers) == 0:
		return false // It can't ask, or has nobody to ask.
	case !ni.isBound() || n.Rehearsal():
		return false // It has no cluster that claims to replace the lost one.
	case len(ni.stored.Pins) > 0 || n.runs.remembersPeers():
		return false // A cluster that has grown never yields.
	}
	return ni.timeline.superseded.Load() == nil
}

// findRival returns a rival's cluster and describes it, or returns a zero ID. A node that is already serving
// yields only to a rival that has grown or is older, so that one of them continues and a trial stops no live node.
func (js *joinState) findRival(ctx context.Context, serving bool) (rival identity.ID, why string) {
	n := js.node
	mine := n.Lineage()
	// A dial by name reaches only one node, perhaps this one, and after the first look the node accepts writes.
	asked := addressesOf(js.resolveWithin(ctx, n.identity.timeline.formerPeers, lookup.Failover))
	for i, a := range js.askAll(ctx, asked, joinQuery{Probe: true}, patience{}) {
		if a.Restored == nil || len(a.Cluster) == 0 || a.Cluster[0] == mine[0] {
			continue
		}
		// An ancestor's remaining members are what this node replaces, but one that serves alone was not lost.
		if slices.Contains(mine, a.Cluster[0]) && (a.Restored.Grown || !a.Restored.Serving) {
			continue
		}
		older := cmp.Or(cmp.Compare(a.Restored.Timeline, n.Timeline()), cmp.Compare(a.Cluster[0], mine[0])) < 0
		id, _ := identity.Parse(a.Cluster[0])
		yields := !serving || a.Restored.Grown || (a.Restored.Serving && older)
		if yields && !slices.Contains(n.identity.clusterFile().Ignored, id) {
			return id, fmt.Sprintf("its peer at %s was restored or recovered separately, as cluster %s; %s",
				asked[i], id, rivalAdvice)
		}
	}
	return identity.ID{}, ""
}

// restoredState is what a node of a restored or recovered cluster tells a possible rival.
type restoredState struct {
	Serving  bool `json:"serving,omitempty"`
	Grown    bool `json:"grown,omitempty"`
	Timeline Term `json:"timeline"`
}

func (js *joinState) restoredState() *restoredState {
	n := js.node
	if n.identity.timeline.current() == 0 || n.Rehearsal() || n.Fenced() != nil {
		return nil
	}
	return &restoredState{Serving: len(n.dataReplicas()) > 0, Grown: n.hasOtherMembers(), Timeline: n.Timeline()}
}

// watchRivals returns an error if there is a rival. Otherwise it keeps looking for one that was unreachable.
func (js *joinState) watchRivals() error {
	n := js.node
	if !n.identity.mayHaveRival() {
		return nil
	}
	ctx := n.untilClosed()
	if rival, why := js.findRival(ctx, false); !rival.IsZero() {
		return fmt.Errorf("%w: the node in %s does not start, because %s", ErrOtherCluster, n.opts.Dir, why)
	}
	n.stopped.Go(func() {
		for n.identity.mayHaveRival() {
			if clock.Sleep(ctx, 2*n.opts.ElectionTimeout) != nil {
				return
			}
			if rival, why := js.findRival(ctx, true); !rival.IsZero() {
				n.identity.stopIfAlone(rival, why)
			}
		}
	})
	return nil
}
