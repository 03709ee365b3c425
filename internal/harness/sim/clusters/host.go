package clusters

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/loop"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/model"
)

// host is a computer with a disk, and the program that runs a node on it.
type host struct {
	world    *world
	cluster  *cluster
	endpoint node.NodeID
	settings config.Options
	role     role
	founder  bool
	// established: it has been a voter ever since the cluster last converged.
	established bool
	// mayVote: it was meant to be a voter at some time since then.
	mayVote bool

	disk *disk.Disk
	// id and boundTo are the member ID and the cluster ID that the directory has shown last.
	id      node.NodeID
	boundTo string
	copied  *diskCopy
	full    bool
	// low: its disk reports little free space.
	low bool
	// cramped: no placed replica fits on its disk. It completes no copy, and its disk is full while it has one.
	cramped bool
	// copying: it is cramped, and has been given a placed replica. copies counts how often that has begun.
	copying bool
	copies  int
	// wasFull: a random fault has filled its disk, perhaps during a copy, so balancing may skip it.
	wasFull bool
	// omitted are the declared groups that its settings lack.
	omitted []*group
	// rolledBack: its disk was reset since the cluster last converged.
	rolledBack bool
	// stray: it is a lone founder that has forgotten its cluster. stopped: it has learned of that.
	stray, stopped bool

	// readers has the local reads of each group. lost has its last acknowledged index when the disk was last emptied.
	readers map[*group]*reader
	lost    map[*group]node.Index

	// off keeps it down. Otherwise it starts at startAt.
	off     bool
	startAt time.Duration
	deployed
	process
}

// process is the state of a host's running program.
type process struct {
	node      *instance.Node
	transport *observer
	loops     []*loop.Loop
	// delayed is a loop that gets no turn, or nil.
	delayed *loop.Loop
	// opened are the declared groups that it has opened. changed says when to look for placed ones.
	opened  map[*group]bool
	changed <-chan struct{}
	// cutAtFile is the file during whose next write the power fails, or "".
	cutAtFile     string
	catalogTurnAt time.Duration
	// paused: it gets no tick and no turn.
	paused bool
	lifecycle
}

func (w *world) newHost(c *cluster, name node.NodeID, r role) *host {
	h := &host{
		world: w, cluster: c, endpoint: node.NodeID(fmt.Sprintf("a%d", len(w.hosts)+1)), id: name,
		role: r, mayVote: r == voter, disk: disk.New(w.random.Uint64()), startAt: w.now + w.upTo(electionTimeout),
		readers: map[*group]*reader{}, lost: map[*group]node.Index{},
	}
	h.settings = config.Options{
		Dir: "data", ID: name, AllowJoin: true, Manual: true, Owners: 1, Clock: w,
		TickInterval: tick, HeartbeatInterval: tick, ElectionTimeout: electionTimeout, QuietAfter: 2 * tick,
		ScrubBytesPerSecond: -1, KeepDropped: time.Second, Logger: w.logger.With("node", name, "at", h.endpoint),
		Hooks: node.Hooks{Image: func(_ node.GroupID, event model.SnapshotEvent, _ node.Index) {
			if event == model.SnapshotInstalled {
				w.reached[snapshotInstalled]++
			}
		}},
	}
	w.hosts = append(w.hosts, h)
	c.hosts = append(c.hosts, h)
	return h
}

func (h *host) String() string { return fmt.Sprintf("%s at %s", h.id, h.endpoint) }

func (h *host) address() string { return "memory:" + string(h.endpoint) }

func (h *host) up() bool { return h.node != nil }

// replica returns the host's open replica of a group, or nil.
func (h *host) replica(g *group) *replica.Group {
	if h.up() && !h.stray {
		if r := h.node.Group(g.Name); r != nil && r.ID() == g.ID {
			return r
		}
	}
	return nil
}

func (h *host) start() {
	w := h.world
	h.transport = &observer{w.network.Transport(h.endpoint).(manualTransport), h}
	h.opened = map[*group]bool{}
	h.disk.Before = h.beforeIO
	if !w.calm && w.random.Float64() < w.faultRate/10 {
		h.disk.CrashAt(h.disk.Ops() + 1 + w.random.IntN(80))
	}
	opts := h.settings
	opts.FS = gaugedDisk{h.disk, h}
	opts.Transport = h.transport
	if w.deployment != nil {
		opts.Transport = resolver{h.transport}
	}
	opts.Seed = w.random.Uint64()
	n, err := instance.Open(opts)
	if err == nil {
		w.tracef("%v starts", h)
		h.node = n
		h.loops = n.Harness().Loops()
		if w.deployment != nil {
			w.deployment.byDirectory[n.Directory()] = h
		}
		err = h.openDeclared()
	}
	if err != nil {
		h.checkError(err)
		h.stop(h.disk.Crashed())
	}
}

// stop kills the process or cuts the power. The host restarts soon, unless it is off.
func (h *host) stop(cutPower bool) {
	for _, x := range h.readers {
		x.answered = false // After a crash, a replica needs a leader.
	}
	h.exit(cutPower)
}

// close stops the node cleanly, unless its disk fails.
func (h *host) close() {
	h.checkError(h.node.Close())
	if h.disk.Crashed() || h.full {
		h.stop(h.disk.Crashed())
	} else {
		h.exit(false)
	}
}

func (h *host) exit(cutPower bool) {
	w := h.world
	w.tracef("%v stops; power cut: %t", h, cutPower)
	h.disk.Halt()
	if h.transport != nil {
		_ = h.transport.Close() // It never fails.
	}
	h.process = process{}
	if cutPower {
		h.disk = h.disk.Crash(disk.Cut{Seed: w.random.Uint64(), Garbage: w.oneIn(4)})
	} else {
		h.disk = h.disk.KillProcess()
	}
	h.startAt = w.now + w.upTo(3*electionTimeout)
}

func (h *host) switchOff() {
	h.stop(true)
	h.off = true
}

func (h *host) tick() {
	w := h.world
	if !h.up() {
		if !h.off && (w.calm || w.now >= h.startAt) {
			h.start()
		}
		return
	}
	if h.paused {
		return
	}
	h.node.Harness().Tick()
	h.node.Harness().JoinRound()
	if h.restoreLackedSpace() {
		h.stop(false) // as the error says
		return
	}
	h.id = h.node.ID()
	if w.oneIn(3) {
		h.checkError(h.openDeclared())
	}
	h.followCluster()
	h.checkReads()
	for _, r := range h.node.Groups() {
		h.checkReplica(r)
		h.maybeWrite(r)
	}
}

func (h *host) openDeclared() error {
	for _, g := range h.cluster.groups {
		if g.declared && !h.opened[g] && !slices.Contains(h.omitted, g) {
			if err := h.open(g.HeldGroup); err != nil {
				return err
			}
			h.opened[g] = true
		}
	}
	return nil
}

// followCluster opens the groups that are placed on the node, as package kv does.
func (h *host) followCluster() {
	select {
	case <-h.changed:
	default:
		if h.changed != nil {
			return
		}
	}
	h.changed = h.node.ClusterChanged()
	view := h.node.Cluster()
	h.checkBinding(view.ID)
	if h.cramped {
		view.Groups = h.withholdCopies(view.Groups)
	}
	for _, g := range view.Groups {
		if g.Placement == nil {
			continue
		}
		h.cluster.checkGroupID(g)
		if g.Local && h.node.Group(g.Name) == nil {
			h.checkError(h.open(g.HeldGroup))
			h.changed = nil
		}
	}
}

func (h *host) open(g node.HeldGroup) error {
	opts := config.GroupOptions{ID: g.ID, Name: g.Name, SegmentSize: g.SegmentSize}
	if g.Machine {
		opts.Factory = machines{h.cluster.group(g.ID)}
		opts.ImageEveryEntries = 6
		opts.KeepImages = 1
		opts.KeepBytes = 1
	}
	if h.world.plan.Trickle {
		opts.KeepBytes = 1 << 30
		opts.AppendBytes = 1
		opts.InflightBytes = 1
	}
	h.noteOpening(h.cluster.group(g.ID))
	if _, err := h.node.OpenGroup(opts); !errors.Is(err, node.ErrGroupDropped) {
		return err
	}
	return nil
}

// turnLoops turns most of the woken loops, and reports whether there were any.
func (h *host) turnLoops() (busy bool) {
	if !h.up() || h.paused {
		return false
	}
	w := h.world
	for i, l := range h.loops {
		if h.node.Harness().Woken() == 0 {
			break
		}
		if !l.Ready() || l == h.delayed {
			continue
		}
		busy = true
		if w.oneIn(5) {
			continue
		}
		w.event(i)
		l.Turn()
		switch l.Name() {
		case "peers":
			h.loops = h.node.Harness().Loops()
		case "catalog":
			h.catalogTurnAt = w.now
		}
	}
	if h.disk.Crashed() {
		w.reached[powerCut]++
		h.stop(true)
	}
	if busy {
		h.checkReads()
	}
	if busy && w.plan.Reads && !w.calm && (w.deployment == nil || !w.deployment.clean) {
		h.maybeRestartHalfway()
	}
	return busy
}

func (h *host) beforeIO(op disk.Op) error {
	if op.Kind == disk.OpRemove {
		h.checkRemoval(op.Path)
	}
	if h.cutAtFile != "" && op.Seq != 0 && strings.Contains(op.Path, h.cutAtFile) {
		if h.cutAtFile == "CLUSTER" {
			h.world.reached[cutInClusterFile]++
		}
		h.cutAtFile = ""
		h.disk.CrashAt(op.Seq + h.world.random.IntN(8))
	}
	return nil
}
