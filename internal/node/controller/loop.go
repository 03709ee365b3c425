package controller

import (
	"cmp"
	"errors"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/loop"
	"github.com/ledgerkv/ledgerkv/internal/node/process"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Loop is the loop that starts the catalog, and keeps this node's replicas in line with it. The
// rules are in package catalog. When nothing is left to do, only events wake the loop.
type Loop struct {
	node *Controller
	loop *loop.Loop

	// wanted: this node needs a catalog, even if it is alone.
	wanted atomic.Bool
	// current: this process has completed a linearizable read. Until then the state may be a replayed one.
	current atomic.Bool
	// auth is the catalog's part of AuthView, or nil.
	auth atomic.Pointer[catalog.AuthView]
	// wakeAt is the tick of the next turn, or 0. Loop to ticker.
	wakeAt atomic.Uint64
	// changed is closed when the result of Cluster may have changed.
	changed atomic.Pointer[chan struct{}]
	// problem is why the last turn has failed, or nil.
	problem atomic.Pointer[error]
	inbox   loop.Mailbox[clusterMessage]
	// closing maps the ID of a replica that is to be retired to whether it is closed.
	closing sync.Map
	// undropped maps the ID of a closed replica to it, while a lack of space keeps its machine's state from being
	// dropped.
	undropped sync.Map
	// recovering is held while a group is being recovered.
	recovering sync.Mutex
	// requests numbers the calls of StartCreateGroup.
	requests atomic.Uint64
	policy   policyState
	placing  placing

	// Loop only from here on. now is the tick of this turn, and next that of the next one, or 0.
	now, next uint64
	// restUntil is the tick before which no turn does any work; see rest.
	restUntil uint64
	// pausedUntil delays the work on files after an error.
	pausedUntil uint64
	start       catalogStart
	read, write catalogCall
	followed    map[*replica.Replica]*followed
	// deleteAt delays the deletion of a retired replica after an error.
	deleteAt map[raft.GroupID]uint64
	// machine is the catalog's machine as of the last turn.
	machine statemachine.Machine
	// copiedTo is the cluster file that has the groups of copiedFrom.
	copiedFrom *catalog.State
	copiedTo   *identity.File
	// forgotAt is the state as of which the departed nodes are forgotten.
	forgotAt *catalog.State
	// commands are those that this turn has found necessary.
	commands []catalog.Command
}

// catalogCall is a read or a write that the loop waits for.
type catalogCall struct {
	pending *request.Pending
	// until is the tick at which the pending call is abandoned, or else from which the next may begin.
	until uint64
}

func newLoop(n *Controller) *Loop {
	c := &Loop{node: n, deleteAt: map[raft.GroupID]uint64{}, followed: map[*replica.Replica]*followed{}}
	c.loop = n.AddLoop("catalog", process.DeviceStep, c.turn)
	c.changed.Store(new(make(chan struct{})))
	c.placing.byName = map[string]placedGroup{}
	c.wanted.Store(announces(&n.Opts))
	return c
}

func (c *Loop) groupOptions() config.GroupOptions {
	size := replica.CatalogGroup.SegmentSize
	o := config.GroupOptions{
		ID: replica.CatalogGroup.ID, Name: replica.CatalogGroup.Name, SegmentSize: size,
		Factory:         &catalog.Factory{Changed: c.Announce},
		ImageEveryBytes: size, KeepBytes: size, TailBytes: int(size),
	}
	o.SetDefaults()
	return o
}

// Announce wakes the loop, and those who wait for a change. Any goroutine.
func (c *Loop) Announce() {
	close(*c.changed.Swap(new(make(chan struct{}))))
	c.Notify()
}

// Notify asks for a turn of the loop. Any goroutine.
func (c *Loop) Notify() { c.loop.Notify() }

// IsCurrent reports whether this process has read the catalog, so that State is no replayed one. Any goroutine.
func (c *Loop) IsCurrent() bool { return c.current.Load() }

// Demand makes a node that is alone start its catalog. Any goroutine.
func (c *Loop) Demand() {
	if !c.wanted.Swap(true) {
		c.Notify()
	}
}

// Replica returns this node's replica of the catalog, or nil. Any goroutine.
func (c *Loop) Replica() *replica.Replica { return c.node.Replica(catalog.GroupID) }

// State returns the catalog, or an empty one until this process has read it. Any goroutine.
func (c *Loop) State() *catalog.State {
	if r := c.Replica(); r != nil && c.current.Load() {
		if m, ok := r.Group().Machine().(*catalog.Machine); ok {
			return m.State()
		}
	}
	return &catalog.State{}
}

// Submit starts to write as many of the commands as fit in an entry. Any goroutine.
func (c *Loop) Submit(commands ...catalog.Command) (*request.Pending, error) {
	own := c.Replica()
	body, _ := catalog.Entry(commands, own.Group().MaxBody())
	return own.Submit(body, true)
}

// Tick wakes the loop if a turn is due. Ticker.
func (c *Loop) Tick(now uint64) {
	if at := c.wakeAt.Load(); at != 0 && at <= now {
		c.Notify()
	}
	c.watchPeers(now)
	c.node.ShareCatchingUp(now)
}

// wakeBy asks for a turn at the given tick.
func (c *Loop) wakeBy(tick uint64) { c.next = min(cmp.Or(c.next, tick), tick) }

// after returns the tick that follows a delay.
func (c *Loop) after(d time.Duration) uint64 {
	return c.now + max(1, uint64(d/c.node.Opts.TickInterval))
}

// reached reports whether a tick has come, and otherwise asks for a turn at that tick.
func (c *Loop) reached(tick uint64) bool {
	if c.now < tick {
		c.wakeBy(tick)
	}
	return c.now >= tick
}

// advance begins a call or polls it, and reports whether it has just succeeded. It repeats a failed call.
func (c *Loop) advance(call *catalogCall, begin func() (*request.Pending, error)) bool {
	var err error
	if call.pending == nil {
		if !c.reached(call.until) {
			return false
		}
		call.pending, err = begin()
		call.until = c.after(config.QueryTimeouts*c.node.Opts.ElectionTimeout + c.node.DiskAllowance())
	}
	known := err != nil
	if !known {
		_, known, err = call.pending.Poll()
	}
	switch {
	case known && err == nil:
		*call = catalogCall{}
		return true
	case !known && c.now < call.until:
		c.wakeBy(c.now + 1)
		return false
	case !known:
		call.pending.GiveUp()
	}
	*call = catalogCall{until: c.after(c.node.Opts.HeartbeatInterval)}
	c.wakeBy(call.until)
	return false
}

// mayAct reports whether the node may change the catalog, and its own replicas to match it.
func (c *Loop) mayAct() bool {
	n := c.node
	switch {
	case !n.identity.Admitted():
		return false // It may still have to take another ID.
	case n.IsClosing():
		return false
	case n.identity.Superseded.Load() != nil:
		return false // Its cluster was restored or recovered without it, so its catalog is out of date.
	default:
		return n.DirectoryLost() == nil
	}
}

// rest returns the shortest time between two turns. A turn visits every group, and an event in any group asks for
// one. With many groups the loop would take a whole processor, so it lets the events accumulate.
func (c *Loop) rest() time.Duration {
	const perGroup = 50 * time.Microsecond
	return min(time.Duration(len(c.node.Replicas()))*perGroup, c.node.Opts.HeartbeatInterval)
}

func (c *Loop) turn() (more bool) {
	n := c.node
	if !c.mayAct() {
		c.wakeAt.Store(0)
		return false
	}
	c.now = n.CurrentTick()
	if c.now < c.restUntil {
		c.wakeAt.Store(c.now + 1)
		n.WantTick()
		return false
	}
	c.restUntil = c.now + uint64(c.rest()/n.Opts.TickInterval)
	c.next = 0
	c.commands = nil
	maps.DeleteFunc(c.followed, func(r *replica.Replica, _ *followed) bool { return n.Replica(r.ID()) != r })
	c.startCatalog()
	c.deleteRetired()
	if r := c.Replica(); r != nil && !r.Failed() && r.IsMember() {
		c.follow(r)
	}
	c.wakeAt.Store(c.next)
	if c.next == c.now+1 {
		n.WantTick()
	}
	return false
}

// withFiles does work that writes files. After an error, such as a full disk, all such work pauses.
func (c *Loop) withFiles(work func() error) {
	if !c.reached(c.pausedUntil) {
		return
	}
	switch err := work(); {
	case err == replica.ErrGroupsLocked:
		c.wakeBy(c.now + 1)
	case err != nil && !errors.Is(err, config.ErrClosed):
		if last := c.problem.Swap(&err); last == nil || (*last).Error() != err.Error() {
			c.node.Opts.Logger.Warn("the cluster's catalog can't be followed; trying again", "err", err)
			// On a full disk, retiredReplicas now has the closed replicas, and the archive must learn that.
			c.Announce()
		}
		c.pausedUntil = c.after(c.node.Opts.ElectionTimeout)
		c.wakeBy(c.pausedUntil)
	case c.problem.Load() != nil && c.reached(c.pausedUntil+process.RetryTicks):
		c.problem.Store(nil)
	}
}

// follow does what the catalog asks of this node, and tells the catalog what it lacks.
func (c *Loop) follow(own *replica.Replica) {
	n := c.node
	if !c.current.Load() {
		if !c.advance(&c.read, own.SubmitRead) {
			return
		}
		c.current.Store(true)
		if c.recovering.TryLock() {
			c.removeStaged(c.State())
			c.recovering.Unlock()
		}
	}
	if m := own.Group().Machine(); m != c.machine { // A snapshot replaces it.
		c.machine = m
		c.Announce()
	}
	if c.write.pending != nil {
		c.advance(&c.write, nil)
	}
	switch s := c.State(); {
	case own.HasLostState():
		c.wakeBy(c.after(n.Opts.ElectionTimeout))
	case len(s.Nodes) == 0 && own.Role().Ready:
		c.beginCatalog()
	case s.Node(n.ID()) != nil:
		c.auth.Store(new(s.AuthView()))
		n.above.AddressRecorded(s.Node(n.ID()).Address)
		c.noteSample(s)
		c.warnOfOutgrownSeeds(s)
		c.announceSelf(s)
		c.decide(own, s)
		c.register(s)
		c.withFiles(func() error { return cmp.Or(c.updateReplicas(s), c.forgetDeparted(s)) })
		for _, r := range n.Replicas() {
			c.reconcile(r, s)
		}
		c.spreadLeaders(s)
	}
	if len(c.commands) > 0 && c.write.pending == nil {
		c.advance(&c.write, func() (*request.Pending, error) { return c.Submit(c.commands...) })
		c.wakeBy(max(c.now+1, min(c.write.until, c.after(n.Opts.HeartbeatInterval))))
	}
}
