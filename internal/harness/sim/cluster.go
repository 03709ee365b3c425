package sim

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/harness/manualnet"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/loop"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Options are a cluster's settings.
type Options struct {
	// Seed determines all random choices: the order of turns and frames, election timeouts, and
	// what survives a power cut.
	Seed uint64
	// Nodes is the number of nodes; default 3.
	Nodes int
	// Groups are opened on every node; Factory is filled in by Machines.
	Groups []config.GroupOptions
	// Machines returns a node's state machine factory for a group; nil, or a nil result, for a
	// log-only group. It is called once for each node and group, so that its result can outlive the
	// node's crashes, as a disk does. crashed is called at each power cut.
	Machines func(server int, group raft.GroupID) (factory statemachine.Factory, crashed func(random *rand.Rand))
	// FS wraps a node's disk, for a test that wants the disk to misbehave. Default: no wrapper.
	FS func(*disk.Disk) fs.FS
	// Logger receives what the nodes log. Default: nothing is kept.
	Logger *slog.Logger
	// Clock returns a server's clock. Default: the cluster's virtual time for all.
	Clock func(server int) node.Clock
	// TickInterval, ElectionTimeout, HeartbeatInterval and QuietAfter are the nodes'; zero values are
	// their defaults.
	TickInterval, ElectionTimeout, HeartbeatInterval, QuietAfter time.Duration
	// AllowJoin is the nodes' setting.
	AllowJoin bool
	// Repairs keeps a node running that has begun to repair a group in Start.
	Repairs bool
	// Hooks observe a server's node, in addition to the cluster's own checks.
	Hooks func(*Server) node.Hooks
	// Sent is called for each message of the control class that leaves a node.
	Sent func(from *Server, to raft.NodeID, group raft.GroupID, m *raft.Message)
}

// Cluster is a set of nodes on one goroutine.
type Cluster struct {
	opts     Options
	random   *rand.Rand
	clock    virtualClock
	nextTick time.Duration
	network  *manualnet.Network
	servers  []*Server
	// votes holds every vote that a node has sent, and violation the first violation of a law.
	votes     map[ballot]vote
	leaders   map[ballot]raft.NodeID
	violation error
	// Steps counts the events so far: turns, frames and ticks.
	Steps int
	// stalled is the server whose disk does not answer at the moment: its syncer has no turn.
	stalled *Server
	// stuck is the server whose state machine hangs at the moment: its applier has no turn.
	stuck *Server
	// heartbeats counts the heartbeats sent.
	heartbeats int
	// sends, if set, is called with all frames that a node sends.
	sends func(from *Server, to raft.NodeID, frames []transport.Frame)
	// cutTogether: when one server loses power, all do.
	cutTogether bool
}

// Server is a simulated machine with a disk. Its node may be up or down.
type Server struct {
	cluster *Cluster
	number  int
	id      raft.NodeID
	disk    *disk.Disk
	node    *instance.Node // nil while it is down
	// repairing is a node that repairs a group before it can open it. It counts as down.
	repairing *instance.Node
	transport transport.Transport
	machines  map[raft.GroupID]machines
	boots     uint64
	// joins is set if the node is not an initial member of the cluster.
	joins bool
	// seeds and replace are the settings of a node that joins by itself.
	seeds   []string
	replace raft.NodeID
	// rejoins: the node has Options.Rejoin. id then follows its directory, while the name stays.
	rejoins bool
	// format is the highest entry format that the server's binary supports; 0 for the node's default.
	format uint32
	// Err is why the node could not be started again, other than by a power cut during the start.
	Err error
}

type machines struct {
	factory statemachine.Factory
	crashed func(*rand.Rand)
}

const (
	// tick is the interval between the ticks of a node. stepTime is how long any event takes, so
	// that an endless series of events can't keep the next tick from coming.
	tick     = 10 * time.Millisecond
	stepTime = 10 * time.Microsecond
	// joinTicks is the number of ticks between two rounds of a node that joins by itself.
	joinTicks = 8
)

// NewCluster returns a cluster whose nodes are not started yet.
func NewCluster(opts Options) *Cluster {
	if opts.Nodes == 0 {
		opts.Nodes = 3
	}
	if opts.Logger == nil {
		opts.Logger = slog.New(slog.DiscardHandler)
	}
	if opts.FS == nil {
		opts.FS = func(d *disk.Disk) fs.FS { return d }
	}
	if opts.Hooks == nil {
		opts.Hooks = func(*Server) node.Hooks { return node.Hooks{} }
	}
	if opts.Sent == nil {
		opts.Sent = func(*Server, raft.NodeID, raft.GroupID, *raft.Message) {}
	}
	c := &Cluster{
		opts:    opts,
		random:  rand.New(rand.NewPCG(opts.Seed, 1)),
		network: manualnet.New(opts.Seed),
		votes:   map[ballot]vote{},
		leaders: map[ballot]raft.NodeID{},
	}
	if opts.Clock == nil {
		c.opts.Clock = func(int) node.Clock { return &c.clock }
	}
	for range opts.Nodes {
		c.add(false)
	}
	return c
}

func (c *Cluster) add(joins bool) *Server {
	i := len(c.servers)
	s := &Server{
		cluster: c,
		number:  i,
		id:      raft.NodeID(fmt.Sprintf("n%d", i+1)),
		joins:   joins,
		disk:    disk.New(c.opts.Seed*1000 + uint64(i)),
	}
	s.newMachines()
	c.servers = append(c.servers, s)
	return s
}

func (s *Server) newMachines() {
	s.machines = map[raft.GroupID]machines{}
	for _, g := range s.cluster.opts.Groups {
		if s.cluster.opts.Machines != nil {
			f, crashed := s.cluster.opts.Machines(s.number, g.ID)
			s.machines[g.ID] = machines{f, crashed}
		}
	}
}

// Add makes another server, for a node that is to be added to the cluster. It is down.
func (c *Cluster) Add() *Server { return c.add(true) }

// Address is where the server is reached.
func (s *Server) Address() string { return "memory:" + string(s.id.Name()) }

// Wipe replaces the server's disk with an empty one. The node is down until Start, and then joins
// as a new node.
func (s *Server) Wipe() {
	s.down()
	s.Empty()
}

// Servers are the cluster's machines.
func (c *Cluster) Servers() []*Server { return c.servers }

// Network returns the network that connects the servers.
func (c *Cluster) Network() *manualnet.Network { return c.network }

// Now is the virtual time since the run began.
func (c *Cluster) Now() time.Duration { return c.clock.now }

// ID is the server's node id, n1 and so on.
func (s *Server) ID() raft.NodeID { return s.id }

// Node is the running node, or nil.
func (s *Server) Node() *instance.Node { return s.node }

// Disk returns the server's disk. Each power cut replaces it with a new value.
func (s *Server) Disk() *disk.Disk { return s.disk }

// Start starts a node on the server. A power cut during the start leaves it down, without an error.
func (s *Server) Start() error {
	c := s.cluster
	s.boots++
	var peers []node.Peer
	for _, x := range c.servers {
		if x == s || !x.joins && !s.joins {
			peers = append(peers, node.Peer{ID: x.id.Name(), Address: x.Address()})
		}
	}
	t := &observer{c.network.Transport(s.id.Name()), s}
	hooks := c.opts.Hooks(s)
	announce := hooks.RoleChanged
	hooks.RoleChanged = func(group node.GroupID, name string, r node.RoleState) {
		s.roleChanged(group, name, r)
		if announce != nil {
			announce(group, name, r)
		}
	}
	n, err := instance.Open(config.Options{
		Dir: "data", ID: s.id.Name(), Peers: peers, Transport: t, FS: c.opts.FS(s.disk),
		Clock: c.opts.Clock(s.number), Owners: 1, Manual: true, Join: s.joins,
		Logger: c.opts.Logger.With("node", s.ID()), Hooks: hooks, Format: s.format,
		Seeds: s.seeds, Replace: s.replace, Rejoin: s.rejoins, AllowJoin: c.opts.AllowJoin,
		Seed:         c.opts.Seed*1_000_003 + uint64(s.number)*1009 + s.boots,
		TickInterval: c.opts.TickInterval, ElectionTimeout: c.opts.ElectionTimeout,
		HeartbeatInterval: c.opts.HeartbeatInterval, QuietAfter: c.opts.QuietAfter,
		ScrubInterval: 5 * time.Second, // so that passes meet writes, trims and installations
	})
	if err == nil && s.rejoins {
		s.id = s.id.WithDirectory(n.Directory())
	}
	if err == nil {
		err = s.openGroups(n)
	}
	if err == nil {
		s.node, s.transport = n, t
		return nil
	}
	if c.opts.Repairs && errors.As(err, new(*node.RepairingError)) && !s.disk.Crashed() {
		s.repairing, s.transport = n, t
		return err
	}
	err = errors.Join(err, ignoreCrash(t.Close()))
	if s.disk.Crashed() {
		s.PowerCut()
		return nil
	}
	s.Err = fmt.Errorf("sim: starting %s: %w", s.ID(), err)
	return s.Err
}

func ignoreCrash(err error) error {
	if errors.Is(err, disk.ErrCrashed) || errors.Is(err, transport.ErrClosed) {
		return nil
	}
	return err
}

// roleChanged checks that a term has one leader.
func (s *Server) roleChanged(group node.GroupID, _ string, r node.RoleState) {
	c := s.cluster
	if r.Role != raft.Leader {
		return
	}
	b := ballot{group: group, term: r.Term}
	if before, known := c.leaders[b]; known && before != s.ID() {
		c.violate(fmt.Errorf("law 1: %s and %s both lead group %d in term %d", before, s.ID(), group, r.Term))
	}
	c.leaders[b] = s.ID()
}

func (s *Server) openGroups(n *instance.Node) error {
	for _, g := range s.cluster.opts.Groups {
		g.Factory = s.machines[g.ID].factory
		if _, err := n.OpenGroup(g); err != nil {
			return err
		}
	}
	return nil
}

// PowerCut cuts the server's power. Unsynced data survives in part, by the rules of package disk.
// The node is down until Start.
func (s *Server) PowerCut() {
	s.down()
	cut := s.cluster.random.Uint64()
	s.disk = s.disk.Crash(disk.Cut{Seed: cut, Garbage: cut%4 == 0})
	s.crashMachines(cut)
}

// Kill kills the server's process. Everything it wrote is kept, synced or not.
func (s *Server) Kill() {
	s.down()
	s.disk = s.disk.KillProcess()
	s.crashMachines(s.cluster.random.Uint64())
}

// Empty returns the server a new disk, with nothing on it. The node is down.
func (s *Server) Empty() {
	s.disk = disk.New(s.cluster.random.Uint64())
	s.newMachines()
}

// crashMachines rolls the state machines back to what an on-disk engine would have kept.
func (s *Server) crashMachines(seed uint64) {
	for _, g := range s.cluster.opts.Groups {
		if f := s.machines[g.ID].crashed; f != nil {
			f(rand.New(rand.NewPCG(seed, uint64(g.ID))))
		}
	}
}

// down drops the node without closing it. It has no goroutines, so nothing keeps running.
func (s *Server) down() {
	s.disk.Halt()
	s.node, s.repairing = nil, nil
	if s.transport != nil {
		s.transport.Close() // its node is gone, so an error has no receiver
		s.transport = nil
	}
}

// Step runs one event, chosen by the seed: a turn of a woken loop, or the arrival of a frame. If
// there is neither, or a tick is due, the nodes' clocks tick. A server whose disk has reached its
// crash point loses power.
func (c *Cluster) Step() {
	c.Steps++
	c.clock.now += stepTime
	ready := c.ready()
	frames := c.network.Pending()
	switch {
	case len(ready)+frames == 0 || c.clock.now >= c.nextTick:
		c.advanceToTick()
	case frames > 0 && c.random.IntN(len(ready)+min(frames, 4)) >= len(ready):
		c.network.Step()
	default:
		ready[c.random.IntN(len(ready))].Turn()
	}
	c.cutCrashedDisks()
}

func (c *Cluster) ready() []*loop.Loop {
	var ready []*loop.Loop
	for _, s := range c.servers {
		if s.node == nil {
			continue
		}
		for _, l := range s.node.Harness().Loops() {
			if l.Ready() && !(s == c.stalled && l.Name() == "syncer") && !(s == c.stuck && l.Name() == "applier") {
				ready = append(ready, l)
			}
		}
	}
	return ready
}

// advanceToTick advances to the next tick.
func (c *Cluster) advanceToTick() {
	c.clock.now = max(c.clock.now, c.nextTick)
	c.nextTick = c.clock.now + tick
	c.network.Dial()
	for _, s := range c.servers {
		if s.node != nil {
			s.node.Harness().Tick()
			if c.clock.now/tick%joinTicks == 0 {
				s.node.Harness().JoinRound()
			}
		}
	}
}

// cutCrashedDisks cuts the power of servers whose disks have stopped.
func (c *Cluster) cutCrashedDisks() {
	for _, s := range c.servers {
		if s.node != nil && s.disk.Crashed() {
			s.PowerCut()
			if c.cutTogether {
				c.cutAll()
			}
		}
	}
}

func (c *Cluster) cutAll() {
	for _, s := range c.servers {
		if s.node != nil {
			s.PowerCut()
		}
	}
}

// Run steps until done returns true. If the virtual time limit passes first, it returns an error
// that names what was waited for.
func (c *Cluster) Run(what string, limit time.Duration, done func() bool) error {
	end := c.clock.now + limit
	for !done() {
		if c.clock.now > end {
			return fmt.Errorf("sim: seed %d: still waiting for %s after %s of virtual time", c.opts.Seed, what, limit)
		}
		if err := c.Violation(); err != nil {
			return err
		}
		c.Step()
	}
	return nil
}

// violate records a violation. Only the first one is kept.
func (c *Cluster) violate(err error) {
	if c.violation == nil {
		c.violation = err
	}
}

// Violation returns the first permanent failure: a broken law, a replica that stopped although its
// disk was healthy, or a node that could not restart. It returns nil if there is none.
func (c *Cluster) Violation() error {
	if c.violation != nil {
		return c.violation
	}
	for _, s := range c.servers {
		if s.Err != nil {
			return s.Err
		}
		if s.node == nil || s.disk.Crashed() {
			continue
		}
		for _, g := range s.node.Groups() {
			if err := g.Role().Err; err != nil {
				return fmt.Errorf("sim: %s: %w", s.ID(), err)
			}
		}
	}
	return nil
}

// Leader is the server whose replica of a group leads and is ready, in the highest term, or nil.
func (c *Cluster) Leader(group string) *Server {
	var leader *Server
	term := raft.Term(0)
	for _, s := range c.servers {
		if s.node == nil {
			continue
		}
		if g := s.node.Group(group); g != nil {
			if r := g.Role(); r.Ready && r.Term > term {
				leader, term = s, r.Term
			}
		}
	}
	return leader
}
