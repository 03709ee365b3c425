package joining

import (
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/cluster/witness"
	"github.com/ledgerkv/ledgerkv/internal/node/admission"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/controller"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Joining is the layer of a node that forms, joins and finds its cluster. Its parts reach the node through it.
type Joining struct {
	*replica.Runtime
	identity    *admission.Gate
	catalog     *controller.Loop
	groupLoader *controller.GroupLoader

	Join    JoinState
	split   splitWatch
	witness witnessState
	Locator *Locator
}

// New returns the layer for a node that has yet to read its cluster file. bootstrapsWithSeeds says that the node may
// form a cluster with its seeds. The caller must call Follow before the node connects.
func New(rt *replica.Runtime, gate *admission.Gate, bootstrapsWithSeeds bool) *Joining {
	n := &Joining{Runtime: rt, identity: gate}
	n.Join.init(n)
	n.Join.bootstrapsWithSeeds = bootstrapsWithSeeds
	n.split = splitWatch{node: n, wake: make(chan struct{}, 1)}
	n.witness.node = n
	n.witness.wanted = make(chan raft.GroupID, maxWantedBackups)
	n.Locator = newLocator(n)
	return n
}

// Follow connects the controller, which is made after the node's files are read.
func (n *Joining) Follow(c *controller.Controller) {
	n.witness.DroppedLogs = c.DroppedLogs()
	n.catalog = c.Catalog
	n.groupLoader = c.GroupLoader
}

// Status returns why the node has yet to join, or why the cluster can't do without another node yet, or else nil.
// It does not block.
func (n *Joining) Status() error {
	status := n.Join.status.Load()
	// After a refusal, an operator may have added the node.
	if status == nil || (errors.Is(*status, config.ErrJoinRefused) && n.Join.votesEverywhere()) {
		return n.catalog.DelaysReadiness()
	}
	// A program may wait for an initial member before it opens the next node. See Cluster.Waiting instead.
	if !n.identity.Joined() && (n.identity.Admitted() || !n.Opts.Rejoin) {
		// It is, or expects to be, an initial member.
		return n.catalog.DelaysReadiness()
	}
	return *status
}

// Waiting returns what an empty or joining node waits for, or nil. Unlike Status, it covers an initial member too.
func (n *Joining) Waiting() error {
	if status := n.Join.status.Load(); status != nil && (!n.identity.Admitted() || n.Status() != nil) {
		return *status
	}
	return nil
}

// Witness returns the node as the archive sees it. Follow must have been called.
func (n *Joining) Witness() witness.Node { return &n.witness }

// KeepFence makes the node refuse writes, as an earlier process has done. by is the older cluster with the same seeds.
func (n *Joining) KeepFence(by identity.ID) { n.split.refuseWrites(by) }
