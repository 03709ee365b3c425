package controller

import (
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/node/admission"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
)

// Controller is the layer of a node that follows the cluster catalog. Its loop and its loader reach the node through
// it.
type Controller struct {
	*replica.Runtime
	identity    *admission.Gate
	Catalog     *Loop
	GroupLoader *GroupLoader
	above       Joiner
	// closed has the closed replicas that the archive may still need.
	closed closedReplicas
	// archiveExpected is set by DroppedLogs.ExpectArchive.
	archiveExpected atomic.Bool
}

// Joiner is what the controller needs from the layer that joins the cluster. No method may block.
type Joiner interface {
	// Waiting is Cluster.Waiting.
	Waiting() error
	// AddressRecorded passes on this node's address in the catalog.
	AddressRecorded(address string)
}

// New adds the catalog's loop to a runtime.
func New(rt *replica.Runtime, gate *admission.Gate, above Joiner) *Controller {
	n := &Controller{Runtime: rt, identity: gate, above: above}
	n.GroupLoader = &GroupLoader{node: n}
	n.Catalog = newLoop(n)
	return n
}

// Finder returns a new GroupFinder, which has its own index.
func (n *Controller) Finder() *GroupFinder { return &GroupFinder{node: n} }

// DroppedLogs returns the archive's access to the replicas of dropped groups.
func (n *Controller) DroppedLogs() *DroppedLogs { return &DroppedLogs{node: n} }
