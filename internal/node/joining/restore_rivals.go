package joining

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/lookup"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Each restore or recovery begins a cluster of its own. So its first node asks the peers and seeds in its settings
// whether one of them is a rival: a node from another restore or recovery. It listens before it asks, so of two
// that start together at least one finds the other.

const rivalAdvice = "restore or recover on one node only, and let the others join it with empty directories"

// findRival returns a rival's cluster and describes it, or returns a zero ID. A node that is already serving
// yields only to a rival that has grown or is older, so that one of them continues and a trial stops no live node.
func (js *JoinState) findRival(ctx context.Context, serving bool) (rival identity.ID, why string) {
	n := js.node
	mine := n.Lineage()
	// A dial by name reaches only one node, perhaps this one, and after the first look the node accepts writes.
	asked := addressesOf(js.resolveWithin(ctx, n.identity.FormerPeers(), lookup.Failover))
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
		if yields && !slices.Contains(n.identity.ClusterFile().Ignored, id) {
			return id, fmt.Sprintf("its peer at %s was restored or recovered separately, as cluster %s; %s",
				asked[i], id, rivalAdvice)
		}
	}
	return identity.ID{}, ""
}

// restoredState is what a node of a restored or recovered cluster tells a possible rival.
type restoredState struct {
	Serving  bool      `json:"serving,omitempty"`
	Grown    bool      `json:"grown,omitempty"`
	Timeline raft.Term `json:"timeline"`
}

func (js *JoinState) restoredState() *restoredState {
	n := js.node
	if n.Timeline() == 0 || n.Rehearsal() || n.Fenced() != nil {
		return nil
	}
	return &restoredState{
		Serving: len(n.DataReplicas()) > 0, Grown: n.identity.HasOtherMembers(), Timeline: n.Timeline(),
	}
}

// WatchRivals returns an error if there is a rival. Otherwise it keeps looking for one that was unreachable.
func (js *JoinState) WatchRivals() error {
	n := js.node
	if !n.identity.MayHaveRival() {
		return nil
	}
	ctx := n.UntilClosed()
	if rival, why := js.findRival(ctx, false); !rival.IsZero() {
		return fmt.Errorf("%w: the node in %s does not start, because %s", config.ErrOtherCluster, n.Opts.Dir, why)
	}
	n.Background(func() {
		for n.identity.MayHaveRival() {
			if clock.Sleep(ctx, 2*n.Opts.ElectionTimeout) != nil {
				return
			}
			if rival, why := js.findRival(ctx, true); !rival.IsZero() {
				n.identity.StopIfAlone(rival, why)
			}
		}
	})
	return nil
}
