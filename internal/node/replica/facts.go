package replica

import (
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
)

// ID returns the ID of the group.
func (r *Replica) ID() raft.GroupID { return r.opts.ID }

// Name returns the name of the group.
func (r *Replica) Name() string { return r.opts.Name }

// HeldGroup describes the group as the node file does.
func (r *Replica) HeldGroup() model.HeldGroup { return r.opts.HeldGroup() }

// Role returns the last published role.
func (r *Replica) Role() model.RoleState { return r.roles.load() }

// Committed returns the last index that is known to be committed.
func (r *Replica) Committed() raft.Index { return raft.Index(r.progress.commit.Load()) }

// Synced returns the last index that is durable here.
func (r *Replica) Synced() raft.Index { return raft.Index(r.progress.synced.Load()) }

// IsRemoved reports whether a committed configuration leaves this node out.
func (r *Replica) IsRemoved() bool { return r.status.removed.Load() }

// HasLostState reports whether the state of the machine is damaged or incomplete.
func (r *Replica) HasLostState() bool { return r.snapshots.lostState.Load() != nil }

// Definition describes the group as the catalog does.
func (r *Replica) Definition() catalog.Definition { return catalog.Definition(r.opts.HeldGroup()) }

// Members returns the active configuration, which must not be modified.
func (r *Replica) Members() *raft.ConfigurationEntry { return r.configuration.Load() }

// SettledMembers returns the active configuration, and whether it is committed and not joint.
func (r *Replica) SettledMembers() (*raft.ConfigurationEntry, bool) {
	active := r.configuration.Load()
	return active, !active.Configuration.Joint && uint64(active.ID.Index) <= r.progress.commit.Load()
}

// TimelineConfigurations returns the configurations in the log. Those of earlier timelines have no
// members.
func (r *Replica) TimelineConfigurations() []raft.ConfigurationEntry {
	all := r.Ledger.Configurations()
	if r.life.loading.Load() { // The timeline has not begun yet.
		return make([]raft.ConfigurationEntry, 1)
	}
	for i := range all {
		if all[i].ID.Term < r.Node.Timeline() {
			all[i].Configuration = raft.Configuration{}
		}
	}
	return all
}

// CanVote reports whether the replica stores and applies entries, and has its streams' messages. Any goroutine.
func (r *Replica) CanVote() bool {
	g := &Group{r}
	// A group without a leader is no fault of this node, and must not stop the votes of the others from moving.
	if lag := r.lag.reason.Load(); lag != nil && lag != &errCutOff {
		return false
	}
	return !r.Failed() && !r.NoSpace() && g.Serving() == nil && g.Recovering() == nil
}

// Auth returns the state that the replica has applied. Any goroutine.
func (r *Replica) Auth() (a catalog.Auth) {
	if m, ok := (&Group{r}).Machine().(catalog.AuthMachine); ok {
		a.Version, a.Enabled = m.Auth()
	}
	return a
}

// noteAuth wakes the catalog loop if the state differs from an earlier one. Any goroutine.
func (r *Replica) noteAuth(before catalog.Auth) {
	if r.Auth() != before {
		r.Node.events.Changed()
	}
}

// Group returns a handle that stays with this replica when its node retires.
func (r *Replica) Group() *Group { return &Group{r} }

// SnapshotStore returns where the replica keeps its snapshots, or nil for a plain log.
func (r *Replica) SnapshotStore() *snapshot.Store { return r.snapshots.store }
