package joining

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
	"github.com/ledgerkv/ledgerkv/internal/node/admission"
	"github.com/ledgerkv/ledgerkv/internal/node/process"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Two clusters with the same seeds meet when one calls the other (seedCalls). Both report it. One that empty seeds
// have just formed is fenced if the other is older (docs/internals/adr/0018).

const (
	// newClusterAge is for how long after its bootstrap a cluster yields to an older one.
	newClusterAge = 10 * time.Minute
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

// splitWatch decides on the fence of source FenceSeeds, and spreads it.
type splitWatch struct {
	node *Joining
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
	f := w.node.identity.ClusterFile()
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
	record := n.identity.ClusterFile().Catalog
	r := n.catalog.Replica()
	switch {
	case w.formed.Load() != 0:
		return w.formed.Load()
	case n.identity.ClusterFile().Timeline != 0, record != nil && !record.Empty:
		return 0
	case r == nil:
		return formedUnknown
	case r.Ledger.BaseID().Index > 0:
		return 0
	}
	// The entry need not be committed: a minority that has restarted can't know, and it still has the data.
	committed := r.Committed() > 0
	first, err := r.Ledger.Record(1)
	if err != nil {
		return formedUnknown
	}
	if committed {
		w.formed.Store(first.Time)
	}
	return first.Time
}

// meet acts on a query or an answer of a node with a cluster. Any goroutine.
func (w *splitWatch) meet(peer raft.NodeID, address string, lineage, seeds []string, theirs origin) {
	n := w.node
	mine := n.identity.ClusterFile()
	other, err := identity.ParseLineage(lineage)
	var advice string
	switch {
	case err != nil, other.ID.IsZero(), mine.ID.IsZero():
		return
	case other.ID == mine.ID:
		w.follow(theirs)
		return
	case mine.Rehearsal, theirs.Rehearsal, !isSameService(n.Opts.Seeds, seeds):
		return
	case mine.Succeeds(other.ID) && n.Fenced() == nil:
		advice = "this one replaces that one, so stop that node, and start it with an empty directory"
	case other.Succeeds(mine.ID) && !theirs.Refuses:
		advice = "that one replaces this one, so stop this node, and move its directory aside"
	case theirs.Refuses:
		advice = "that one refuses writes; keep this one running, and restart that one's nodes with empty directories"
	default:
		advice = "choose the one to keep; " +
			"stop all nodes of the other, move their directories aside, and start them again"
		if w.yieldsTo(other.ID, theirs) {
			w.raise(other.ID)
		}
	}
	n.identity.NoteConflict(transport.Hello{Node: peer}, false,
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
	isNew := time.Duration(n.Opts.Clock.Wall()-formed).Abs() < newClusterAge
	order := cmp.Or(cmp.Compare(theirs.Formed, formed), slices.Compare(other[:], n.identity.ClusterFile().ID[:]))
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
	if slices.Contains(n.identity.ClusterFile().Ignored, by) {
		return
	}
	if w.fencedBy.Load() == nil {
		w.refuseWrites(by)
	}
	_ = n.identity.UpdateCluster(func(f *identity.File) { // spread tries again.
		if f.Stopped == "" {
			f.Stopped = admission.FencedMark
			f.StoppedBy = *w.fencedBy.Load()
		}
	})
}

func (w *splitWatch) refuseWrites(by identity.ID) {
	reason := fmt.Errorf("this cluster was formed beside the older cluster %s, which has the same seeds; "+
		"stop all nodes of this one, move their directories aside, and start them again to join the older one; "+
		"to keep this one instead, stop the older one, and run ledgerkv reinstate on a stopped node of this one", by)
	w.fencedBy.Store(&by)
	w.node.Fence.Set(process.FenceSeeds, reason)
	w.node.Opts.Logger.Error("this node refuses writes", "reason", reason)
}

// overrule repeats what Reinstate has done on another member. A node without a fence records it too, so that a member
// that was down meanwhile can't bring the fence back.
func (w *splitWatch) overrule(by identity.ID) {
	n := w.node
	w.mu.Lock()
	defer w.mu.Unlock()
	if slices.Contains(n.identity.ClusterFile().Ignored, by) {
		return
	}
	fencedBy := w.fencedBy.Load()
	lifts := fencedBy != nil && *fencedBy == by
	err := n.identity.UpdateCluster(func(f *identity.File) {
		f.Ignored = append(f.Ignored, by)
		if f.Stopped == "" || (lifts && f.Stopped == admission.FencedMark) {
			f.Stopped = ""
			f.StoppedBy = by
		}
	})
	if err == nil && lifts {
		w.fencedBy.Store(nil)
		n.Fence.Set(process.FenceSeeds, nil)
		n.Opts.Logger.Info("an operator has reinstated this cluster", "other_cluster", by.String())
	}
}

// tick asks for a call of spread if the node knows of a fence, or of the end of one. Ticker.
func (w *splitWatch) tick() {
	f := w.node.identity.ClusterFile()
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
	q := n.Join.locateQuery()
	w.follow(q.Origin) // The disk may have been full.
	told := map[memberProcess]origin{}
	var members []memberProcess
	var addresses []string
	for _, id := range n.Links.PeerIDs() {
		x := n.Roster.Get(id)
		m := memberProcess{id, x.Process}
		if w.told[m] == q.Origin {
			told[m] = q.Origin
		} else if n.Links.IsConnected(id) {
			members = append(members, m)
			addresses = append(addresses, cmp.Or(x.At, x.Address))
		}
	}
	for i, a := range n.Join.askAll(ctx, addresses, q, patience{}) {
		if a.Node == members[i].id && a.Origin.FencedBy == q.Origin.FencedBy {
			told[members[i]] = q.Origin
		}
	}
	w.told = told
}
