package joining

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/process"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

// An empty node can't tell whether it is starting for the first time or has lost an earlier directory. If a
// running member knows its name by another directory, the node takes a new ID, and joins in place of the
// members that have its name. It has cast no vote and stored no entry, so its new ID starts with a clean record.

// mayRejoin reports whether the node may take the place of the member with its name. atOldAddress shows that
// it is not a second node with that name.
func (js *JoinState) mayRejoin(atOldAddress bool) bool {
	n := js.node
	_, reconnects := n.Links.Transport.(transport.Reconnector)
	fits := len(n.Opts.ID.WithDirectory(n.Directory())) <= datadir.MaxNodeIDBytes && n.Opts.ID.Name() == n.Opts.ID
	switch {
	case n.Opts.Rejoin:
		return true
	case !reconnects, !fits:
		return false // The node could not take a new ID. With Rejoin, Options.Validate has checked this.
	default:
		return atOldAddress || n.Opts.Voters > 0 // With Voters, a replica may return at any address.
	}
}

// decide runs one round for an undecided node. It reports whether the node has nothing left to ask.
func (j *joiner) decide(ctx context.Context) (ended bool) {
	n := j.node
	switch {
	case n.identity.Admitted():
	case !j.restarting:
		j.probe(ctx)
	case j.oldCores.Load() == 0:
		n.Links.Transport.(transport.Reconnector).Reconnect()
		n.identity.SetState(process.StateJoiner)
		n.WakeLoops()
		j.recorded = false
		j.restarting = false
		j.report(false, "the members have not been asked to add this node yet")
	}
	if !n.identity.Admitted() || n.Join.joinsByItself() {
		return false
	}
	n.Join.status.Store(nil)
	return true
}

// becomeJoiner turns an undecided node into one that joins, under a new ID if an earlier directory
// was lost. It can be repeated after an error. The next start finishes it after a crash.
func (j *joiner) becomeJoiner(lost bool) error {
	n := j.node
	if !j.recorded {
		if err := n.identity.RecordJoining(lost); err != nil {
			return err
		}
		j.recorded = true
	}
	if err := n.RestartEmpty(&j.oldCores); err != nil {
		return err
	}
	j.restarting = true
	return nil
}
