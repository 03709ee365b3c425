package admission

import (
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file records in the node file and the cluster file which groups the directory holds.

// HeldGroups returns the groups that the node file lists, sorted by ID. The result must not be modified.
func (gate *Gate) HeldGroups() []model.HeldGroup {
	gate.mu.Lock()
	defer gate.mu.Unlock()
	return gate.stored.Groups
}

// HoldsGroup reports whether the node file lists a group. It returns an error if the group is
// listed with different settings.
func (gate *Gate) HoldsGroup(asked model.HeldGroup) (bool, error) {
	if asked == replica.CatalogGroup {
		return gate.HasCatalog(), nil
	}
	gate.mu.Lock()
	defer gate.mu.Unlock()
	for _, g := range gate.stored.Groups {
		if g == asked {
			return true, nil
		}
		if g.ID == asked.ID || g.Name == asked.Name {
			file := path.Join(gate.node.Opts.Dir, datadir.NodeFile)
			return false, &model.GroupMismatchError{Path: file, Held: g, Asked: asked}
		}
	}
	return false, nil
}

// RecordGroup lists a group in the node file. Its files are complete and durable. REQUIRES:
// HoldsGroup returned false for it.
func (gate *Gate) RecordGroup(g model.HeldGroup) error {
	n := gate.node
	gate.mu.Lock()
	defer gate.mu.Unlock()
	next := gate.stored.withGroup(g)
	if err := next.Save(n.Opts.FS, n.Opts.Dir); err != nil {
		return fmt.Errorf("could not record that the directory holds the group: %w", err)
	}
	gate.stored = next
	return nil
}

// OpenLedger opens or creates a group's log, and checks that its members fit the options.
func (gate *Gate) OpenLedger(lo ledger.Options, g model.HeldGroup) (*ledger.Ledger, error) {
	l, err := gate.openLedger(lo, g)
	if err != nil {
		return nil, err
	}
	tip, err := l.BaseAt(l.Last().Index)
	if err = errors.Join(err, gate.checkInitialMembers(tip.Configuration)); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// openLedger opens the group's ledger. A new ledger is created and made durable before it is listed
// in the node file. A crash in between leaves an unlisted ledger, which is listed now. A ledger
// that is listed but missing was lost, with its votes and acknowledged entries, and is not
// recreated.
func (gate *Gate) openLedger(lo ledger.Options, g model.HeldGroup) (*ledger.Ledger, error) {
	held, err := gate.HoldsGroup(g)
	if err != nil {
		return nil, err
	}
	learnsMembers := gate.Joined() || gate.ClusterFile().Group(g.ID).Claim != 0
	exists, err := ledger.Exists(lo)
	switch {
	case err != nil:
		return nil, err
	case held && !exists:
		return nil, &ledger.CorruptionError{Path: path.Join(lo.Dir, "GROUP"), Err: fmt.Errorf(
			"the group file is missing, and the node file says that this directory holds %v; "+
				"a new replica would lack its votes and acknowledged entries: "+
				"if the directory %s was moved, put it back", g, lo.Dir)}
	case !exists:
		var initial raft.Configuration
		if !learnsMembers {
			initial = gate.node.Opts.Members()
		}
		if err := ledger.Create(lo, initial); err != nil {
			return nil, err
		}
	}
	l, err := ledger.Open(lo)
	if err != nil {
		return nil, err
	}
	// The node may have been undecided when it created the ledger.
	if learnsMembers && isFromSettings(l.Base().Configuration) {
		err = l.ForgetMembers()
	}
	if err == nil && !held {
		err = gate.RecordGroup(g)
	}
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// checkInitialMembers checks that a group whose members were never changed has the members that the
// options name. Once they have been changed, the options no longer count.
func (gate *Gate) checkInitialMembers(c raft.Configuration) error {
	if gate.Joined() || !isFromSettings(c) {
		return nil
	}
	if asked := gate.node.Opts.Members(); !slices.Equal(c.Voters(), asked.Voters()) {
		return &model.MembersMismatchError{Made: c.Voters(), Asked: asked.Voters()}
	}
	return nil
}

// isFromSettings reports whether a configuration has members that only Options.Peers has named.
func isFromSettings(c raft.Configuration) bool {
	return len(c.Members) > 0 &&
		!slices.ContainsFunc(c.Members, func(m raft.Member) bool { return m.Directory != [16]byte{} })
}

// MayHavePeers reports whether a damaged log has other replicas, given the newest configuration that
// can be read in it.
func (gate *Gate) MayHavePeers(c raft.ConfigurationEntry) bool {
	n := gate.node
	if len(c.Configuration.Members) > 0 && c.ID.Index > 0 && c.ID.Term >= gate.node.Timeline() {
		return n.HasOthers(c.Configuration)
	}
	gate.mu.Lock()
	defer gate.mu.Unlock()
	return len(n.Opts.Peers) > 1 || len(gate.stored.Pins) > 0 || gate.Joined()
}

// RecordGroups copies the catalog's groups to the cluster file, and records that the waking replicas are no longer
// dormant. It returns the cluster file that results.
func (gate *Gate) RecordGroups(s *catalog.State, waking []*replica.Replica) (*identity.File, error) {
	gate.mu.Lock()
	defer gate.mu.Unlock()
	err := gate.editCluster(func(f *identity.File) {
		for _, r := range waking {
			f.Edit(r.Definition(), func(g *identity.Group) { g.Claim = 0 })
		}
		gate.retireUnlisted(f, s)
		f.CopyGroups(s, func(d catalog.Definition) bool {
			return slices.Contains(gate.stored.Groups, model.HeldGroup(d))
		})
	})
	return gate.ClusterFile(), err
}

// RetireGroups durably retires the held groups that retires selects, and returns them. The cluster file is the commit
// point; after a crash, Load completes the node file. The caller must hold the runtime's lock on its groups.
func (gate *Gate) RetireGroups(s *catalog.State, retires func(model.HeldGroup) bool) ([]model.HeldGroup, error) {
	n := gate.node
	gate.mu.Lock()
	defer gate.mu.Unlock()
	var kept, retired []model.HeldGroup
	err := gate.editCluster(func(f *identity.File) {
		for _, g := range gate.stored.Groups {
			if !retires(g) {
				kept = append(kept, g)
				continue
			}
			retired = append(retired, g)
			f.Edit(catalog.Definition(g), func(x *identity.Group) {
				x.Claim = 0
				x.Dropped = s.IsDropped(x.Definition)
				x.Retired = max(1, n.UnixSeconds())
			})
		}
	})
	if err == nil {
		err = gate.editIdentity(func(id *Identity) { id.Groups = kept })
	}
	if err != nil {
		return nil, err
	}
	for _, g := range retired {
		n.Runs.Forget(g.ID)
	}
	return retired, nil
}

// retireUnlisted retires what a crash may have left of a dropped group that was being created here. gate.mu
// is held.
func (gate *Gate) retireUnlisted(f *identity.File, s *catalog.State) {
	retire := func(d catalog.Definition) {
		if !slices.ContainsFunc(gate.stored.Groups, func(g model.HeldGroup) bool { return g.ID == d.ID }) {
			f.Edit(d, func(x *identity.Group) {
				x.Claim = 0
				x.Retired = max(1, gate.node.UnixSeconds())
			})
		}
	}
	for _, g := range f.Groups {
		if g.Claim != 0 && s.IsDropped(g.Definition) {
			retire(g.Definition)
		}
	}
	for _, g := range s.Groups {
		if g.Dropped && g.Active && !g.CreatedAtRunTime() && f.Group(g.ID).ID == 0 {
			retire(g.Definition)
		}
	}
}
