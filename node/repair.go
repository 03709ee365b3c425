package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/ledger"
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

// RepairKind tells Hooks.Repaired which part of a replica was repaired.
type RepairKind uint8

const (
	// RepairedLog means that the files of a log, or those that all logs share, are intact again.
	RepairedLog RepairKind = iota
	// RepairedSnapshot means that an intact snapshot has replaced the replica's damaged snapshots.
	RepairedSnapshot
	// RepairedEngine means that a state machine was rebuilt after its storage engine was found damaged.
	RepairedEngine
)

// String returns "log", "snapshot" or "engine".
func (k RepairKind) String() string {
	if k > RepairedEngine {
		return fmt.Sprintf("RepairKind(%d)", uint8(k))
	}
	return [...]string{"log", "snapshot", "engine"}[k]
}

// RepairingError reports that a replica is damaged, and that its node is repairing it. If OpenGroup
// returns this error, call Node.AwaitRepair and then OpenGroup again.
type RepairingError struct {
	// Err describes the damage that was found.
	Err error
	// Missing describes the data that a stalled repair still needs, and how each peer has responded
	// to the request for that data. Missing is empty while the repair makes progress.
	Missing string
}

// Error describes the replica's damage, or what its repair waits for.
func (e *RepairingError) Error() string {
	if e.Missing != "" {
		return fmt.Sprintf(`node: the repair of this replica waits: %s; `+
			`see "A file is damaged" in docs/operations/recovery.md`,
			e.Missing)
	}
	if corrupt, ok := errors.AsType[*ledger.CorruptionError](e.Err); ok {
		return fmt.Sprintf("node: %s is being repaired from the peers: at offset %d: %v",
			corrupt.Path, corrupt.Offset, corrupt.Err)
	}
	return "node: this replica is being repaired: " + e.Err.Error()
}

// Unwrap returns Err, the error that describes the damage.
func (e *RepairingError) Unwrap() error { return e.Err }

// repairer runs a node's repairs on the snapshots loop.
type repairer struct {
	node *Node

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
	group GroupID
	file  string
}

type repairState struct {
	status RepairingError
	// members are those of a closed group, as far as its log shows them.
	members []raft.Member
}

func (x *repairer) begin(key repairKey, cause error, members []raft.Member) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.states == nil {
		x.states = map[repairKey]repairState{}
	}
	x.states[key] = repairState{RepairingError{Err: cause}, members}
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
		x.node.peers.loop.notify()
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
func (n *Node) Repairing(group GroupID) error {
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

// AwaitRepair blocks while this node is repairing the group's log, or while any other repair
// prevents the group from being opened (see [Node.Repairing]). If ctx is done first, it returns
// ctx's error joined with the *RepairingError. It returns ErrClosed if the node is closed.
func (n *Node) AwaitRepair(ctx context.Context, group GroupID) error {
	t := time.NewTicker(n.opts.TickInterval)
	defer t.Stop()
	for {
		err := n.Repairing(group)
		if err == nil {
			return nil
		}
		select {
		case <-t.C:
		case <-n.stop:
			return ErrClosed
		case <-ctx.Done():
			return errors.Join(ctx.Err(), err)
		}
	}
}

// openOrRepair opens a replica. If that finds damage which the node can repair, it begins the repair
// and returns a *RepairingError. groupsMu is held.
func (n *Node) openOrRepair(opts GroupOptions) (*replica, error) {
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
		return nil, &RepairingError{Err: err}
	}
	if err == nil {
		x.resumeEngine(opts)
	}
	return r, err
}

// beginClosed begins to repair a log that can't be opened, and reports whether there are peers to
// repair it from.
func (x *repairer) beginClosed(opts GroupOptions, cause *ledger.CorruptionError) bool {
	n, log := x.node, x.node.opts.Logger.With("group", opts.Name)
	if n.transport == nil || !strings.HasPrefix(cause.Path, n.groupDir(opts.ID)) {
		return false
	}
	damage := ledger.RepairOptions{Member: n.ID(), Path: cause.Path, Joined: n.identity.joined()}
	if strings.HasPrefix(path.Base(cause.Path), datadir.EnginePrefix) { // The machine is ahead of the log.
		damage.Applied = cause.Index
	}
	if opts.Factory != nil {
		if epochs, _ := opts.Factory.Epochs(uint64(opts.ID), n.groupDir(opts.ID)); len(epochs) > 0 {
			damage.EngineEpoch = uint32(slices.Min(epochs))
		}
	}
	work, err := ledger.BeginRepair(n.ledgerOptions(opts, log), damage)
	if err != nil {
		log.Error("the damaged log can't be repaired", "err", err)
		return false
	}
	members := work.Members()
	if !n.identity.mayHavePeers(members) {
		return false
	}
	p := &logRepair{key: repairKey{group: opts.ID}, group: opts.heldGroup(), log: log, work: work}
	log.Error("the log is damaged; the replica takes no part until it is repaired from the peers", "err", cause)
	x.begin(p.key, cause, members.Configuration.Members)
	n.peers.loop.notify()
	n.snapshots.runOnLoop(func() { x.logs = append(x.logs, p) })
	return true
}

// mayHavePeers reports whether a damaged log has other replicas, given the newest configuration that
// can be read in it.
func (ni *nodeIdentity) mayHavePeers(c raft.ConfigurationEntry) bool {
	n := ni.node
	if len(c.Configuration.Members) > 0 && c.ID.Index > 0 && c.ID.Term >= ni.timeline.current() {
		return n.hasOthers(c.Configuration)
	}
	ni.mu.Lock()
	defer ni.mu.Unlock()
	return len(n.opts.Peers) > 1 || len(ni.stored.Pins) > 0 || ni.joined()
}

func (n *Node) hasOthers(c raft.Configuration) bool {
	return slices.ContainsFunc(c.Members, func(m raft.Member) bool { return m.ID != n.ID() })
}

// hasPeers reports whether the group has other replicas, even while this one is being opened. Any
// goroutine.
func (r *replica) hasPeers() bool {
	all := r.ledger.Configurations()
	return r.node.hasOthers(all[len(all)-1].Configuration)
}

// awaitsRepair reports whether a read of the log has failed because of damage that the peers may
// repair, so that it is to be repeated later.
func (r *replica) awaitsRepair(err error) bool {
	return err != nil && errors.As(err, new(*ledger.CorruptionError)) && r.hasPeers()
}

// repairDamage begins to repair damage that the scrubber or a read has found. Any goroutine.
func (r *replica) repairDamage(err error) {
	x := &r.node.snapshots.repairs
	if corrupt, ok := errors.AsType[*ledger.CorruptionError](err); ok && r.hasPeers() {
		r.node.snapshots.runOnLoop(func() { x.beginOpen(r, corrupt) })
	}
	r.repairEngine(err)
}

// turn continues all repairs, and reports whether one has more to do at once.
func (x *repairer) turn(now raft.Monotonic) (more bool) {
	x.logs = slices.DeleteFunc(x.logs, func(p *logRepair) bool {
		defer x.node.snapshots.loop.step()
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
func (n *Node) reportRepair(g HeldGroup, kind RepairKind) {
	n.opts.Logger.Warn("damage was repaired; check the device", "group", g.Name, "kind", kind.String())
	if h := n.hooksOf(g.ID).Repaired; h != nil {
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
		if at < needed && needed <= raft.Index(r.progress.applied.load()) {
			ms.snapshots.wanted.Store(true)
			r.node.applier.work.add(r)
		}
		return
	}
	if err := store.RemoveDamaged(good.Base.ID.Index); err != nil {
		ms.log.Warn("removing damaged snapshots", "err", err)
		return
	}
	ms.repairedSnapshots += len(found)
	for _, err := range found {
		r.node.scrubber.damage.forget(r.opts.ID, placeOf(err))
	}
	r.node.reportRepair(r.opts.heldGroup(), RepairedSnapshot)
}
