package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// An empty node can't tell whether it is starting for the first time or has lost an earlier directory. If a
// running member knows its name by another directory, the node takes a new ID, and joins in place of the
// members that have its name. It has cast no vote and stored no entry, so its new ID starts with a clean record.

// validateRejoin checks Options.Rejoin. REQUIRES: setDefaults.
func (o *Options) validateRejoin(fault func(format string, args ...any)) {
	if !o.Rejoin {
		return
	}
	if len(o.Seeds) == 0 && len(o.Peers) == 1 {
		fault("Options.Rejoin needs other nodes to ask: list them in Options.Peers or Options.Seeds")
	}
	if id := o.ID.WithDirectory(UUID{}); len(id) > datadir.MaxNodeIDBytes {
		fault("Options.ID has %d bytes; with Options.Rejoin at most %d are possible",
			len(o.ID), datadir.MaxNodeIDBytes-len(id)+len(o.ID))
	}
	if o.ID.Name() != o.ID {
		fault("Options.ID is %q; with Options.Rejoin, expected the name %q", o.ID, o.ID.Name())
	}
	_, queries := o.Transport.(transport.Querier)
	_, reconnects := o.Transport.(transport.Reconnector)
	if o.Transport != nil && !(queries && reconnects) {
		fault("Options.Rejoin needs a Transport that implements transport.Querier and transport.Reconnector")
	}
}

// mayRejoin reports whether the node may take the place of the member with its name. atOldAddress shows that
// it is not a second node with that name.
func (js *joinState) mayRejoin(atOldAddress bool) bool {
	n := js.node
	_, reconnects := n.transport.(transport.Reconnector)
	fits := len(n.opts.ID.WithDirectory(n.directory)) <= datadir.MaxNodeIDBytes && n.opts.ID.Name() == n.opts.ID
	switch {
	case n.opts.Rejoin:
		return true
	case !reconnects, !fits:
		return false // The node could not take a new ID. With Rejoin, Options.Validate has checked this.
	default:
		return atOldAddress || n.opts.Voters > 0 // With Voters, a replica may return at any address.
	}
}

// hasRejoined reports whether the node has an ID for a directory that replaces a lost one.
func (ni *nodeIdentity) hasRejoined() bool { return ni.node.ID() != ni.node.opts.ID }

// needsProbe reports whether the node is empty, and may still have to take a new ID.
func (ni *nodeIdentity) needsProbe() bool {
	ni.mu.Lock()
	defer ni.mu.Unlock()
	return ni.isEmpty() && !ni.hasRejoined()
}

// decide runs one round for an undecided node. It reports whether the node has nothing left to ask.
func (j *joiner) decide(ctx context.Context) (ended bool) {
	n := j.node
	switch {
	case n.identity.admitted():
	case !j.restarting:
		j.probe(ctx)
	case j.oldCores.Load() == 0:
		n.transport.(transport.Reconnector).Reconnect()
		n.identity.setState(stateJoiner)
		n.wakeLoops()
		j.recorded = false
		j.restarting = false
		j.report(false, "the members have not been asked to add this node yet")
	}
	if !n.identity.admitted() || n.join.joinsByItself() {
		return false
	}
	n.join.status.Store(nil)
	return true
}

// becomeJoiner turns an undecided node into one that joins, under a new ID if an earlier directory
// was lost. It can be repeated after an error. The next start finishes it after a crash.
func (j *joiner) becomeJoiner(lost bool) error {
	n := j.node
	if !j.recorded {
		if err := n.identity.recordJoining(lost); err != nil {
			return err
		}
		j.recorded = true
	}
	n.groupsMu.Lock() // a group that is opened later has the new ID and no members
	defer n.groupsMu.Unlock()
	for _, r := range n.dataReplicas() {
		if err := r.ledger.ForgetMembers(); err != nil {
			return err
		}
		core, err := r.newCore(r.ledger.Restart())
		if err != nil {
			return err
		}
		j.oldCores.Add(1)
		r.runOnOwner(func(d *driver) {
			d.restart(core)
			j.oldCores.Add(-1)
		})
	}
	j.restarting = true
	return nil
}

// recordJoining writes to the node file that the node joins, and assigns its final ID.
func (ni *nodeIdentity) recordJoining(lost bool) error {
	n := ni.node
	ni.mu.Lock()
	defer ni.mu.Unlock()
	if _, reconnects := n.transport.(transport.Reconnector); !reconnects {
		return errors.New("the cluster runs without this node; " + joinAdvice)
	}
	if ni.admitted() && !ni.isEmpty() {
		return errors.New("the members have accepted this node")
	}
	next := *ni.stored
	// It may have pinned another node that had just lost its directory, too.
	next.Joined, next.Rejoined, next.Pins = true, lost, nil
	if err := next.save(n.opts.FS, n.opts.Dir); err != nil {
		return fmt.Errorf("recording that this node joins: %w", err)
	}
	ni.stored = &next
	ni.setState(stateTurning)
	n.knownNodes.mu.Lock()
	defer n.knownNodes.mu.Unlock()
	n.knownNodes.nodes = newKnownNodes(&next).nodes
	clear(n.knownNodes.refusals)
	ni.timeline.undecided.Store(!ni.isBound())
	ni.id.Store(new(next.MemberID()))
	if lost {
		n.opts.Logger.Warn("the cluster knows this node by another directory; it rejoins under a new ID", "id", n.ID())
	}
	return nil
}

// restart replaces a core that has not taken a step. The parts of the driver keep their pointers to
// it. Owner.
func (d *driver) restart(core *raft.Core) {
	*d.core = *core
	d.reportDisk()
	d.r.configuration.Store(new(d.core.Configuration()))
	d.r.node.peers.loop.notify()
}
