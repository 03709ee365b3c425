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

func (d disk) needs(g *catalog.Group) uint64 {
	preallocated := min(g.SegmentSize, ledger.DefaultChunkBytes)
	return g.Source.Bytes + d.engineBytes(g) + preallocated + smallFiles
}

// loadPlan has a node's decision about the waiting groups that it has not loaded. A group in neither list is undecided.
type loadPlan struct {
	accepted []*catalog.Group
	refused  []node.GroupID
	// reason is for the refused groups.
	reason string
}

// planLoads accepts the groups that fit, up to the node's share. It accepts more only if all of them fit.
func planLoads(s *catalog.State, self node.NodeID, d disk, isLoaded func(node.GroupID) bool) (p loadPlan) {
	room := uint64(math.MaxInt64)
	if d.total > 0 {
		room = d.free - min(d.free, d.total/reserveShare, maxReserve)
	}
	var planned []*catalog.Group
	var held uint32
	for i := range s.Groups {
		switch g := &s.Groups[i]; {
		case g.Dropped || g.Placement == nil || !s.Places(g, self):
		case isLoaded(g.ID):
			room -= min(room, d.engineBytes(g))
			held++
		case g.Waits():
			planned = append(planned, g)
		case !g.Everywhere():
			held++
		}
	}
	var wanted, lacking uint64
	for _, g := range planned {
		if d.needs(g) <= room { // One that is too large by itself holds up no other.
			wanted += d.needs(g)
		}
	}
	allFit := wanted <= room
	for _, g := range planned {
		withinShare := !g.Resumes() || held < g.Source.Share
		switch {
		case !withinShare && d.awaitsNodes:
		case d.needs(g) <= room && (withinShare || allFit):
			p.accepted = append(p.accepted, g)
			room -= d.needs(g)
			held++
		default:
			p.refused = append(p.refused, g.ID)
			lacking += d.needs(g)
		}
	}
	p.reason = fmt.Sprintf("it has room for %s; add a node, or disk space", fault.Amount(room, lacking))
	return p
}
