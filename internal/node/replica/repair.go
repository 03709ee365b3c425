package replica

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/scrubber"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// A node repairs damaged files by itself (docs/internals/adr/0013-repair.md):
//
//   - A log gets the identical bytes from the peers (repair_log.go). If OpenGroup finds the damage,
//     the group stays closed until then. An open replica keeps running, as it knows its log's extent.
//   - A snapshot is replaced by a new one.
//   - An engine is set aside (repair_engine.go), and its machines are rebuilt (repair_state.go).
//   - The node file and the journal are written again from memory (repair_node.go).

// repairer runs a node's repairs on the snapshots loop.
type repairer struct {
	node *Runtime

	mu sync.Mutex
	// states are the repairs in progress, for any goroutine.
	states map[repairKey]repairState

	// Snapshots loop only from here on.
	logs    []*logRepair
	engines []*engineRepair
	// lastNumber is that of the last call.
	lastNumber uint64
	// nextDiscard is the earliest time at which another engine is set aside.
	nextDiscard raft.Monotonic
}

// repairKey names a repair. file is empty for one that keeps its group closed.
type repairKey struct {
	group raft.GroupID
	file  string
}

type repairState struct {
	status model.RepairingError
	// members are those of a closed group, as far as its log shows them.
	members []raft.Member
}

func (x *repairer) begin(key repairKey, cause error, members []raft.Member) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.states == nil {
		x.states = map[repairKey]repairState{}
	}
	x.states[key] = repairState{model.RepairingError{Err: cause}, members}
}

func (x *repairer) setMissing(key repairKey, missing string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	s := x.states[key]
	s.status.Missing = missing
	x.states[key] = s
}

func (x *repairer) end(key repairKey) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.states, key)
	if key.file == "" {
		x.node.Links.Refresh()
	}
}

// members returns the members of the groups that a repair keeps closed. Any goroutine.
func (x *repairer) members() (all []raft.Member) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, key := range x.keys() {
		all = append(all, x.states[key].members...)
	}
	return all
}

// keys returns the repairs in a fixed order. mu is held.
func (x *repairer) keys() []repairKey {
	return slices.SortedFunc(maps.Keys(x.states), func(a, b repairKey) int {
		return cmp.Or(cmp.Compare(a.group, b.group), cmp.Compare(a.file, b.file))
	})
}

// Repairing returns a *RepairingError while the node is repairing a group's log, or while the group
// can't be opened until a repair has finished. Otherwise it returns nil. It does not block.
func (n *Runtime) Repairing(group raft.GroupID) error {
	x := &n.snapshots.repairs
	x.mu.Lock()
	defer x.mu.Unlock()
	var found error
	for _, key := range x.keys() {
		if s := x.states[key].status; key.group == group && (found == nil || s.Missing != "") {
			found = &s
		}
	}
	return found
}

// AwaitRepair blocks while a repair prevents the group from being opened (see [Runtime.Repairing]), or until ctx is
// done.
func (n *Runtime) AwaitRepair(ctx context.Context, group raft.GroupID) error {
	t := time.NewTicker(n.Opts.TickInterval)
	defer t.Stop()
	for {
		err := n.Repairing(group)
		if err == nil {
			return nil
		}
		select {
		case <-t.C:
		case <-n.Stop:
			return config.ErrClosed
		case <-ctx.Done():
			return errors.Join(ctx.Err(), err)
		}
	}
}

// OpenOrRepair opens a replica. If that finds damage which the node can repair, it begins the repair
// and returns a *RepairingError. groupsMu is held.
func (n *Runtime) OpenOrRepair(opts config.GroupOptions) (*Replica, error) {
	if err := n.Repairing(opts.ID); err != nil {
		return nil, err
	}
	x := &n.snapshots.repairs
	r, err := n.openReplica(opts)
	if _, ok := opts.Factory.(statemachine.Discarder); ok && errors.Is(err, statemachine.ErrDamaged) {
		if err = x.discardForOpening(opts, err); err == nil {
			r, err = n.openReplica(opts)
		}
	}
	if corrupt, ok := errors.AsType[*ledger.CorruptionError](err); ok && x.beginClosed(opts, corrupt) {
		return nil, &model.RepairingError{Err: err}
	}
	if err == nil {
		x.resumeEngine(opts)
	}
	return r, err
}

// beginClosed begins to repair a log that can't be opened, and reports whether there are peers to
// repair it from.
func (x *repairer) beginClosed(opts config.GroupOptions, cause *ledger.CorruptionError) bool {
	n, log := x.node, x.node.Opts.Logger.With("group", opts.Name)
	if n.Links.Transport == nil || !strings.HasPrefix(cause.Path, n.GroupDir(opts.ID)) {
		return false
	}
	damage := ledger.RepairOptions{Member: n.ID(), Path: cause.Path, Joined: n.Self.Joined()}
	if strings.HasPrefix(path.Base(cause.Path), datadir.EnginePrefix) { // The machine is ahead of the log.
		damage.Applied = cause.Index
	}
	if opts.Factory != nil {
		if epochs, _ := opts.Factory.Epochs(uint64(opts.ID), n.GroupDir(opts.ID)); len(epochs) > 0 {
			damage.EngineEpoch = uint32(slices.Min(epochs))
		}
	}
	work, err := ledger.BeginRepair(n.LedgerOptions(opts, log), damage)
	if err != nil {
		log.Error("the damaged log can't be repaired", "err", err)
		return false
	}
	members := work.Members()
	if !n.records.MayHavePeers(members) {
		return false
	}
	p := &logRepair{key: repairKey{group: opts.ID}, group: opts.HeldGroup(), log: log, work: work}
	log.Error("the log is damaged; the replica takes no part until it is repaired from the peers", "err", cause)
	x.begin(p.key, cause, members.Configuration.Members)
	n.Links.Refresh()
	n.snapshots.tell(repairClosedLog{p})
	return true
}

// hasPeers reports whether the group has other replicas, even while this one is being opened. Any
// goroutine.
func (r *Replica) hasPeers() bool {
	all := r.Ledger.Configurations()
	return r.Node.HasOthers(all[len(all)-1].Configuration)
}

// awaitsRepair reports whether a read of the log has failed because of damage that the peers may
// repair, so that it is to be repeated later.
func (r *Replica) awaitsRepair(err error) bool {
	return err != nil && errors.As(err, new(*ledger.CorruptionError)) && r.hasPeers()
}

// repairDamage begins to repair damage that the scrubber or a read has found. Any goroutine.
func (r *Replica) repairDamage(err error) {
	if corrupt, ok := errors.AsType[*ledger.CorruptionError](err); ok && r.hasPeers() {
		r.Node.snapshots.tell(repairOpenLog{r, corrupt})
	}
	r.repairEngine(err)
}

// turn continues all repairs, and reports whether one has more to do at once.
func (x *repairer) turn(now raft.Monotonic) (more bool) {
	x.logs = slices.DeleteFunc(x.logs, func(p *logRepair) bool {
		defer x.node.snapshots.loop.Step()
		ended := x.continueLog(p, now)
		more = more || (!ended && p.due() <= now)
		return ended
	})
	x.engines = slices.DeleteFunc(x.engines, func(e *engineRepair) bool { return x.continueEngine(e, now) })
	return more
}

// due returns when turn is to be called next.
func (x *repairer) due() raft.Monotonic {
	at := raft.Forever
	for _, p := range x.logs {
		at = min(at, p.due())
	}
	for _, e := range x.engines {
		at = min(at, e.checkAt)
	}
	return at
}

// reportRepair logs a finished repair and calls the hook. Snapshots loop.
func (n *Runtime) reportRepair(g model.HeldGroup, kind model.RepairKind) {
	n.Opts.Logger.Warn("damage was repaired; check the device", "group", g.Name, "kind", kind.String())
	if h := n.HooksOf(g.ID).Repaired; h != nil {
		h(g.ID, g.Name, kind)
	}
}

// removeDamagedSnapshots removes the damaged snapshots once an intact one has taken their place, and
// asks for a new one otherwise. Snapshots loop.
func (ms *machineSet) removeDamagedSnapshots() {
	r, store := ms.r, ms.snapshots.store
	found := store.Problems()[ms.repairedSnapshots:]
	if len(found) == 0 {
		return
	}
	good, ok := store.Newest()
	at, needed := good.Base.ID.Index, max(store.End(), ms.ledger.BaseID().Index)
	if !ok || at < needed || at > ms.snapshots.newest().index {
		// A received snapshot may be ahead of the machine. New ones would then be made endlessly.
		if at < needed && needed <= raft.Index(r.progress.applied.Load()) {
			ms.snapshots.wanted.Store(true)
			r.Node.applier.work.add(r)
		}
		return
	}
	if err := store.RemoveDamaged(good.Base.ID.Index); err != nil {
		ms.log.Warn("removing damaged snapshots", "err", err)
		return
	}
	ms.repairedSnapshots += len(found)
	for _, err := range found {
		r.Node.scrubber.Damage.Forget(r.opts.ID, scrubber.PlaceOf(err))
	}
	r.Node.reportRepair(r.opts.HeldGroup(), model.RepairedSnapshot)
}

// MembersInRepair returns the members that damaged logs name.
func (n *Runtime) MembersInRepair() []raft.Member { return n.snapshots.repairs.members() }

// AbandonRepair ends the repair of a group's log, and then calls done.
func (n *Runtime) AbandonRepair(id raft.GroupID, done func()) {
	n.snapshots.tell(abandonRepair{id, done})
}
