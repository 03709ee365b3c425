package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

// Each restore or recovery begins a cluster of its own. So its first node asks the peers and seeds in its settings
// whether one of them is a rival: a node from another restore or recovery. It listens before it asks, so of two
// that start together at least one finds the other.

const rivalAdvice = "restore or recover on one node only, and let the others join it with empty directories"

// mayHaveRival reports whether this node began its timeline, and no other has joined it.
func (n *Node) mayHaveRival() bool {
	n.identityMu.Lock()
	defer n.identityMu.Unlock()
	_, queries := n.transport.(transport.Querier)
	return queries && !n.opts.Manual && len(n.timeline.formerPeers) > 0 && n.isBound() && !n.Rehearsal() &&
		len(n.identity.Pins) == 0 && !n.runs.remembersPeers() && n.timeline.superseded.Load() == nil
}

// findRival returns a rival's cluster and describes it, or returns a zero ID. A node that is already serving
// yields only to a rival that has grown or is older, so that one of them continues and a trial stops no live node.
func (n *Node) findRival(ctx context.Context, serving bool) (rival identity.ID, why string) {
	mine := n.Lineage()
	for i, a := range n.askAll(ctx, n.timeline.formerPeers, joinQuery{Probe: true}) {
		if a.Restored == nil || len(a.Cluster) == 0 || a.Cluster[0] == mine[0] {
			continue
		}
		// An ancestor's remaining members are what this node replaces, but one that serves alone was not lost.
		if slices.Contains(mine, a.Cluster[0]) && (a.Restored.Grown || !a.Restored.Serving) {
			continue
		}
		older := cmp.Or(cmp.Compare(a.Restored.Timeline, n.Timeline()), cmp.Compare(a.Cluster[0], mine[0])) < 0
		id, _ := identity.Parse(a.Cluster[0])
		yields := !serving || a.Restored.Grown || a.Restored.Serving && older
		if yields && !slices.Contains(n.clusterFile().Ignored, id) {
			return id, fmt.Sprintf("its peer at %s was restored or recovered separately, as cluster %s; %s",
				n.timeline.formerPeers[i], id, rivalAdvice)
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

func (n *Node) restoredState() *restoredState {
	if n.timeline.current() == 0 || n.Rehearsal() {
		return nil
	}
	return &restoredState{Serving: len(n.dataReplicas()) > 0, Grown: n.hasOtherMembers(), Timeline: n.Timeline()}
}

// watchRivals returns an error if there is a rival. Otherwise it keeps looking for one that was unreachable.
func (n *Node) watchRivals() error {
	if !n.mayHaveRival() {
		return nil
	}
	ctx := n.untilClosed()
	if rival, why := n.findRival(ctx, false); !rival.IsZero() {
		return fmt.Errorf("%w: the node in %s does not start, because %s", ErrOtherCluster, n.opts.Dir, why)
	}
	n.stopped.Go(func() {
		for n.mayHaveRival() {
			if clock.Sleep(ctx, 2*n.opts.ElectionTimeout) != nil {
				return
			}
			if rival, why := n.findRival(ctx, true); !rival.IsZero() {
				n.stopIfAlone(rival, why)
			}
		}
	})
	return nil
}
