package restorer

import (
	"fmt"
	"math"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
)

// This file decides which of its waiting groups a node loads. The first nodes of a restored cluster are planned for
// all groups, and must leave room for themselves if the others come only later.

const (
	// joinWait is how long after a node has joined the others expect more, and keep to their share.
	joinWait = 10 * time.Second
	// A node leaves a twentieth of its disk, and at most maxReserve, for the writes of the groups that run.
	reserveShare = 20
	maxReserve   = 1 << 30
	// smallFiles allows for a replica's files besides its log and its snapshot.
	smallFiles = 128 << 10
)

// disk is what a node knows about its room. total is 0 if the file system does not say.
type disk struct {
	measured     bool
	free, total  uint64
	storesOnDisk bool
	// awaitsNodes is set within joinWait of a node's joining.
	awaitsNodes bool
}

// engineBytes returns what a store takes besides its snapshot and log, once it is open.
func (d disk) engineBytes(g *catalog.Group) uint64 {
	if g.Machine && d.storesOnDisk {
		return g.Source.Bytes
	}
	return 0
}

// room returns what the node can spare for groups.
func (d disk) room() uint64 {
	if d.total == 0 {
		return math.MaxInt64
	}
	return d.free - min(d.free, d.total/reserveShare, maxReserve)
}

func (d disk) needs(g *catalog.Group) uint64 {
	preallocated := min(g.SegmentSize, ledger.DefaultChunkBytes)
	return g.Source.Bytes + d.engineBytes(g) + preallocated + smallFiles
}

// weight is how much of a node's share a group takes. source is nil unless the group was restored.
func weight(source *catalog.Source) uint64 {
	if source == nil {
		return smallFiles
	}
	return source.Bytes + smallFiles
}

// loadPlan has a node's decision about the waiting groups that it has not loaded. A group in no list is undecided.
type loadPlan struct {
	accepted []*catalog.Group
	refused  []*catalog.Group
	// offered are groups that the node has refused, but now has room for, and that wait for room elsewhere.
	offered []*catalog.Group
	// reason is for the refused groups.
	reason string
}

// budget is what a node has left while it plans.
type budget struct {
	disk
	// held is the weight of its placed groups.
	room, held uint64
}

// take accepts the groups that fit, up to the node's share. It accepts more only if all of them fit.
func (b *budget) take(groups []*catalog.Group) (accepted, refused []*catalog.Group) {
	var wanted uint64
	for _, g := range groups {
		if b.needs(g) <= b.room { // One that is too large by itself holds up no other.
			wanted += b.needs(g)
		}
	}
	allFit := wanted <= b.room
	for _, g := range groups {
		withinShare := !g.Resumes() || b.held < g.Source.Share
		switch {
		case !withinShare && b.awaitsNodes:
		case b.needs(g) <= b.room && (withinShare || allFit):
			accepted = append(accepted, g)
			b.room -= b.needs(g)
			b.held += weight(g.Source)
		default:
			refused = append(refused, g)
		}
	}
	return accepted, refused
}

// mayReturn reports whether a group that has left a node after its refusal found no room on the others.
func mayReturn(g *catalog.Group, self node.NodeID) bool {
	if !g.Waits() {
		return false
	}
	own, others := g.Refusal(self), g.Blocked()
	return own != nil && own.Obstacle != catalog.Unable && others != nil && others.Obstacle == catalog.Full
}

func planLoads(s *catalog.State, self node.NodeID, d disk, isLoaded func(node.GroupID) bool) (p loadPlan) {
	b := budget{disk: d, room: d.room()}
	var planned, returning []*catalog.Group
	for i := range s.Groups {
		switch g := &s.Groups[i]; {
		case g.Dropped || g.Placement == nil:
		case !s.Places(g, self):
			if mayReturn(g, self) {
				returning = append(returning, g)
			}
		case isLoaded(g.ID):
			b.room -= min(b.room, d.engineBytes(g))
			b.held += weight(g.Source)
		case g.Waits():
			planned = append(planned, g)
		case !g.Everywhere():
			b.held += weight(g.Source)
		}
	}
	p.accepted, p.refused = b.take(planned)
	var lacking uint64
	for _, g := range p.refused {
		lacking += d.needs(g)
	}
	p.reason = fmt.Sprintf("it has room for %s; add a node, or disk space", fault.Amount(b.room, lacking))
	p.offered, _ = b.take(returning)
	return p
}
