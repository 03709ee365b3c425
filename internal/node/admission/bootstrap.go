package admission

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/process"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file decides whether an empty node forms the cluster of Options.Peers, or joins one.

// OtherSeeds returns the seeds that are not initial members.
func OtherSeeds(o *config.Options) []string {
	return slices.DeleteFunc(slices.Clone(o.Seeds), func(address string) bool {
		return slices.ContainsFunc(o.Peers, func(p model.Peer) bool { return p.Address == address })
	})
}

// BootstrapDelay is how long empty seeds give the members of a running cluster to call them. Those redial
// at least once a second.
func BootstrapDelay(o *config.Options) time.Duration {
	return max(2*o.ElectionTimeout, 1500*time.Millisecond)
}

// HasHadCluster reports whether the node's identity shows that a cluster exists, even if its logs are empty.
func (gate *Gate) HasHadCluster() bool { return gate.IsBound() || gate.HasRejoined() }

// BootstrapVeto returns why an empty node must assume that its cluster exists, or nil.
func (gate *Gate) BootstrapVeto() error {
	n := gate.node
	if gate.IsBound() { // Another founder has finished first.
		return nil
	}
	if !gate.expected.IsZero() && n.Opts.Restore == nil {
		return fmt.Errorf("%s expects cluster %s, and forms no new one", n.Opts.ID, gate.expected)
	}
	if calls, _ := gate.Conflicts(); len(calls) > 0 {
		return errors.New(calls[0])
	}
	return gate.BootstrapObjection()
}

// tryBootstrap forms the cluster of Options.Peers once every other initial member has recorded this
// directory, and no seed objects. mu is held.
func (gate *Gate) tryBootstrap() {
	n := gate.node
	switch {
	case gate.Admitted(), gate.Joined():
		return // The node has already formed a cluster, or joins one instead.
	case gate.BootstrapVeto() != nil:
		return
	case len(OtherSeeds(&n.Opts)) > 0 && !gate.seedsAgree && !gate.IsBound():
		return // A seed outside Peers may belong to a running cluster, and this one would be a second.
	}
	founders := n.Opts.Members()
	wasAdmitted := gate.IsBound() && n.Rollbacks() > 0 // It is a copy from before then, and a founder may be gone.
	for i, m := range founders.Members {
		known := n.Roster.Get(m.ID)
		if m.ID != n.ID() && !gate.recognisedBy[m.ID] && !wasAdmitted {
			return
		}
		founders.Members[i].Directory = known.Directory
	}
	var err error
	if !gate.IsBound() {
		err = gate.bind(identity.Lineage{ID: identity.Of(founders, 0)}, 0)
	}
	if err == nil {
		err = gate.editIdentity(func(id *Identity) { id.Admitted = true })
	}
	if err != nil {
		n.Opts.Logger.Error("could not record that this node is admitted; "+
			"it takes part in no group until a retry succeeds", "err", err)
		return
	}
	gate.SetState(process.StateFounder)
	n.WakeLoops()
}

// RetryBootstrap forms the cluster of Options.Peers if nothing is missing for that any more; see tryBootstrap.
func (gate *Gate) RetryBootstrap() {
	gate.mu.Lock()
	defer gate.mu.Unlock()
	gate.tryBootstrap()
}

// NoteRecognised records that a peer has accepted this directory, which may be all that tryBootstrap lacks.
func (gate *Gate) NoteRecognised(peer raft.NodeID) {
	gate.mu.Lock()
	defer gate.mu.Unlock()
	gate.recognisedBy[peer] = true
	gate.tryBootstrap()
}

// NoteSeeds records whether all seeds agree to a new cluster, and tries to form it.
func (gate *Gate) NoteSeeds(agree bool) {
	gate.mu.Lock()
	defer gate.mu.Unlock()
	gate.seedsAgree = agree
	gate.tryBootstrap()
}

// ProbeFacts reports, as of one moment, whether the caller's directory is pinned, whether a held group is not
// open, and whether this node is empty.
func (gate *Gate) ProbeFacts(h transport.Hello) (pinned, unopened, empty bool) {
	gate.mu.Lock()
	defer gate.mu.Unlock()
	pin, ok := gate.stored.pinned(h.Node)
	return ok && pin == model.UUID(h.Directory), len(gate.node.DataReplicas()) < len(gate.stored.Groups), gate.isEmpty()
}

// NeedsProbe reports whether the node is empty, and may still have to take a new ID.
func (gate *Gate) NeedsProbe() bool {
	gate.mu.Lock()
	defer gate.mu.Unlock()
	return gate.isEmpty() && !gate.HasRejoined()
}

// RecordJoining writes to the node file that the node joins, and assigns its final ID. lost says that the cluster
// knows its name by another directory. It refuses an admitted node that is not empty, which may have voted under its
// ID.
func (gate *Gate) RecordJoining(lost bool) error {
	n := gate.node
	gate.mu.Lock()
	defer gate.mu.Unlock()
	if _, reconnects := n.Links.Transport.(transport.Reconnector); !reconnects {
		return errors.New("the cluster runs without this node; " + joinAdvice)
	}
	if gate.Admitted() && !gate.isEmpty() {
		return errors.New("the members have accepted this node")
	}
	next := *gate.stored
	next.Joined = true
	next.Rejoined = lost
	// It may have pinned another node that had just lost its directory, too.
	next.Pins = nil
	if err := next.Save(n.Opts.FS, n.Opts.Dir); err != nil {
		return fmt.Errorf("recording that this node joins: %w", err)
	}
	gate.stored = &next
	gate.SetState(process.StateWillJoin)
	n.Roster.Reset(next.Directories())
	gate.timeline.undecided.Store(!gate.IsBound())
	gate.ID.Store(new(next.MemberID()))
	if lost {
		n.Opts.Logger.Warn("the cluster knows this node by another directory; it rejoins under a new ID", "id", n.ID())
	}
	return nil
}
