package node

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

// Two clusters with the same seeds meet when one calls the other (seedCalls). Both report it. One that empty seeds
// have just formed is fenced if the other is older (docs/internals/adr/0018).

const (
	// newClusterAge is for how long after its bootstrap a cluster yields to an older one.
	newClusterAge = 10 * time.Minute
	// fencedMark is identity.File.Stopped for a fenced node, and part of the format. A release that knows no fence
	// refuses the directory with this reason.
	fencedMark = "its cluster was formed beside an older one"
	// formedUnknown is origin.Formed while the node can't read its catalog's first entry yet.
	formedUnknown = math.MaxInt64
)

// origin is what a node says about its cluster in a query to locate others, and in the answer.
type origin struct {
	// Formed is when empty seeds formed the cluster, in nanoseconds since the Unix epoch. It is 0 if the cluster began
	// otherwise or long ago.
	Formed    int64 `json:"formed,omitempty"`
	Rehearsal bool  `json:"rehearsal,omitempty"`
	// Refuses is set while the node refuses writes, whatever has fenced it.
	Refuses bool `json:"refuses,omitempty"`
	// FencedBy is the cluster that has fenced this one. Overruled is the last one that an operator has overruled.
	FencedBy  string `json:"fenced_by,omitempty"`
	Overruled string `json:"overruled,omitempty"`
}

// splitWatch decides on the fence of source fenceSeeds, and spreads it.
type splitWatch struct {
	node *Node
	// formed caches origin.Formed once it has been read from the log.
	formed atomic.Int64
	// mu orders the changes of fencedBy. That is nil without a fence, and ahead of the cluster file on a full disk.
	mu       sync.Mutex
	fencedBy atomic.Pointer[identity.ID]
	// wake asks for a call of spread, which owns told: what each member has heard from this node.
	wake chan struct{}
	told map[memberProcess]origin
}

func (w *splitWatch) origin() origin {
	f := w.node.identity.clusterFile()
	o := origin{Formed: w.formedAt(), Rehearsal: f.Rehearsal, Refuses: w.node.Fenced() != nil}
	if by := w.fencedBy.Load(); by != nil {
		o.FencedBy = by.String()
	} else if f.Stopped == "" {
		o.Overruled = f.StoppedBy.String()
	}
	return o
}

// formedAt returns origin.Formed. The time of the catalog's first entry is the same on all members.
func (w *splitWatch) formedAt() int64 {
	n := w.node
	founding := n.identity.clusterFile().Catalog
	r := n.catalog.replica()
	switch {
	case w.formed.Load() != 0:
		return w.formed.Load()
	case n.identity.clusterFile().Timeline != 0, founding != nil && !founding.Empty:
		return 0
	case r == nil:
		return formedUnknown
	case r.ledger.BaseID().Index > 0:
		return 0
	}
	// The entry need not be committed: a minority that has restarted can't know, and it still has the data.
	committed := r.progress.commit.load() > 0
	first, err := r.ledger.Record(1)
	if err != nil {
		return formedUnknown
	}
	if committed {
		w.formed.Store(first.Time)
	}
	return first.Time
}

// meet acts on a query or an answer of a node with a cluster. Any goroutine.
func (w *splitWatch) meet(peer NodeID, address string, lineage, seeds []string, theirs origin) {
	n := w.node
	mine := n.identity.clusterFile()
	other, err := identity.ParseLineage(lineage)
	var advice string
	switch {
	case err != nil, other.ID.IsZero(), mine.ID.IsZero():
		return
	case other.ID == mine.ID:
		w.follow(theirs)
		return
	case mine.Rehearsal, theirs.Rehearsal, !isSameService(n.opts.Seeds, seeds):
		return
	case mine.Succeeds(other.ID) && n.Fenced() == nil:
		advice = "this one replaces that one, so stop that node, and start it with an empty directory"
	case other.Succeeds(mine.ID) && !theirs.Refuses:
		advice = "that one replaces this one, so stop this node, and move its directory aside"
	case theirs.Refuses:
		advice = "that one refuses writes; keep this one running, and restart that one's nodes with empty directories"
	default:
		advice = "choose the one to keep; stop all nodes of the other, move their directories aside, and start them again"
		if w.yieldsTo(other.ID, theirs) {
			w.raise(other.ID)
		}
	}
	n.identity.noteConflict(transport.Hello{Node: peer}, false,
		"%s is in cluster %s at %s, and %s is in cluster %s with the same seeds; %s",
		peer, other.ID, address, n.ID(), mine.ID, advice)
}

// isSameService compares two lists of seeds. One IP address in common may only have been reused.
func isSameService(mine, theirs []string) bool {
	sharesName := slices.ContainsFunc(mine, func(s string) bool { return isHostName(s) && slices.Contains(theirs, s) })
	return sharesName || (len(mine) > 0 && slices.Equal(distinctAddresses(mine), distinctAddresses(theirs)))
}

// yieldsTo reports whether this cluster is new, and the other one older.
func (w *splitWatch) yieldsTo(other identity.ID, theirs origin) bool {
	n := w.node
	formed := w.formedAt()
	if formed == 0 || formed == formedUnknown {
		return false
	}
	// A clock that is far behind must not make an old cluster look new.
	isNew := time.Duration(n.opts.Clock.Wall()-formed).Abs() < newClusterAge
	order := cmp.Or(cmp.Compare(theirs.Formed, formed), slices.Compare(other[:], n.identity.clusterFile().ID[:]))
	return isNew && order < 0
}

// follow adopts a member's fence, or its operator's decision against one.
func (w *splitWatch) follow(theirs origin) {
	if by, _ := identity.Parse(theirs.FencedBy); !by.IsZero() {
		w.raise(by)
	}
	if by, _ := identity.Parse(theirs.Overruled); !by.IsZero() {
		w.overrule(by)
	}
}

// raise fences the node for good, unless an operator has overruled the other cluster.
func (w *splitWatch) raise(by identity.ID) {
	n := w.node
	w.mu.Lock()
	defer w.mu.Unlock()
	if slices.Contains(n.identity.clusterFile().Ignored, by) {
		return
	}
	if w.fencedBy.Load() == nil {
		w.refuseWrites(by)
	}
	_ = n.identity.updateCluster(func(f *identity.File) { // spread tries again.
		if f.Stopped == "" {
			f.Stopped = fencedMark
			f.StoppedBy = *w.fencedBy.Load()
		}
	})
}

func (w *splitWatch) refuseWrites(by identity.ID) {
	reason := fmt.Errorf("this cluster was formed beside the older cluster %s, which has the same seeds; "+
		"stop all nodes of this one, move their directories aside, and start them again to join the older one; "+
		"to keep this one instead, stop the older one, and run ledgerkv reinstate on a stopped node of this one", by)
	w.fencedBy.Store(&by)
	w.node.fence.set(fenceSeeds, reason)
	w.node.opts.Logger.Error("this node refuses writes", "reason", reason)
}

// overrule repeats what Reinstate has done on another member. A node without a fence records it too, so that a member
// that was down meanwhile can't bring the fence back.
func (w *splitWatch) overrule(by identity.ID) {
	n := w.node
	w.mu.Lock()
	defer w.mu.Unlock()
	if slices.Contains(n.identity.clusterFile().Ignored, by) {
		return
	}
	fencedBy := w.fencedBy.Load()
	lifts := fencedBy != nil && *fencedBy == by
	err := n.identity.updateCluster(func(f *identity.File) {
		f.Ignored = append(f.Ignored, by)
		if f.Stopped == "" || (lifts && f.Stopped == fencedMark) {
			f.Stopped = ""
			f.StoppedBy = by
		}
	})
	if err == nil && lifts {
		w.fencedBy.Store(nil)
		n.fence.set(fenceSeeds, nil)
		n.opts.Logger.Info("an operator has reinstated this cluster", "other_cluster", by.String())
	}
}

// tick asks for a call of spread if the node knows of a fence, or of the end of one. Ticker.
func (w *splitWatch) tick() {
	f := w.node.identity.clusterFile()
	reinstated := f.Stopped == "" && !f.StoppedBy.IsZero()
	if w.fencedBy.Load() != nil || reinstated {
		select {
		case w.wake <- struct{}{}:
		default:
		}
	}
}

// spread sends the origin to each connected member that has not confirmed it. The seeds may not lead to all of them.
func (w *splitWatch) spread(ctx context.Context) {
	n := w.node
	q := n.join.locateQuery()
	w.follow(q.Origin) // The disk may have been full.
	told := map[memberProcess]origin{}
	var members []memberProcess
	var addresses []string
	for _, p := range n.peers.table.Load().order {
		x := n.knownNodes.get(p.id)
		m := memberProcess{p.id, x.process}
		if w.told[m] == q.Origin {
			told[m] = q.Origin
		} else if n.catalog.isConnected(p.id) {
			members = append(members, m)
			addresses = append(addresses, cmp.Or(x.at, x.address))
		}
	}
	for i, a := range n.join.askAll(ctx, addresses, q, patience{}) {
		if a.Node == members[i].id && a.Origin.FencedBy == q.Origin.FencedBy {
			told[members[i]] = q.Origin
		}
	}
	w.told = told
}
