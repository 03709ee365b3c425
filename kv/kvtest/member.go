package kvtest

import (
	"context"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// The ports of a node.
const (
	peerPort   = 7410
	clientPort = 7411
)

// segmentSize is small, as each group of each node prepares its segments in memory.
const segmentSize = 1 << 20

// member is a node across its restarts.
type member struct {
	index int
	// link carries the connections that the node opens to its peers.
	link  *Link
	clock *clock
	// host is the last one that was opened.
	host atomic.Pointer[kv.Host]
	// retired is set from StopReplicas until the next start.
	retired atomic.Bool

	// The test's goroutine owns the rest.
	disk    *memoryDisk
	running bool
	wiped   bool
	starts  uint64
	// services belong to the present start.
	services []*serviceProcess
}

func (c *Cluster) newMember() *member {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := len(c.members)
	m := &member{index: i, link: c.Link(), clock: &clock{began: time.Now()}, disk: newDisk(c.opts.Seed + uint64(i))}
	c.members = append(c.members, m)
	return m
}

func (m *member) peer() node.Peer {
	return node.Peer{ID: nodeID(m.index), Address: address(m.index, peerPort)}
}

// Restart starts node i with the data on its simulated disk. If the node is running, it is stopped
// first. Restart does not wait for the node to catch up.
func (c *Cluster) Restart(i int) {
	c.t.Helper()
	c.Stop(i)
	m := c.member(i)
	m.starts++
	m.retired.Store(false)
	wasFull := m.disk.free() // A log that can't be written at all does not open.
	m.disk = m.disk.reboot()
	m.link.setDead(false)
	opts, err := c.hostOptions(m)
	if err != nil {
		c.t.Fatalf("kvtest: starting %s: %v", c.ID(i), err)
	}
	host, err := kv.OpenHost(context.Background(), opts)
	if err != nil {
		c.t.Fatalf("kvtest: starting %s: %v", c.ID(i), err)
	}
	m.host.Store(host)
	m.running = true
	if wasFull {
		m.disk.fill()
	}
	for _, run := range c.services {
		c.startService(m, run)
	}
}

func (c *Cluster) hostOptions(m *member) (kv.HostOptions, error) {
	self := m.peer()
	peers, err := transport.NewTCP(transport.TCPOptions{
		Address: self.Address,
		Dial:    m.link.Dial,
		Listen:  func(string) (net.Listener, error) { return c.network.listen(m.index, peerPort) },
	})
	if err != nil {
		return kv.HostOptions{}, err
	}
	ports := server.PortOptions{ClientListener: c.Listen(m.index, clientPort)}
	for i, p := range c.peers {
		ports.Members = append(ports.Members, server.Member{ID: p.ID, Peer: p.Address, Client: c.Address(i)})
	}
	opts := kv.HostOptions{
		Node: node.Options{
			Dir: "data", ID: self.ID, Peers: c.peers, Transport: peers, FS: m.disk, Owners: 1,
			Clock: m.clock,
			Seed:  c.opts.Seed<<16 + uint64(m.index)<<8 + m.starts, Logger: slog.New(slog.DiscardHandler),
		},
		Groups:    defaultGroups(),
		Engine:    c.opts.Engine,
		Frontends: []kv.Frontend{server.Frontend(ports)},
	}
	switch {
	case c.opts.Voters != 0:
		c.configureReplica(m, &opts.Node)
	case m.index >= len(c.peers):
		opts.Node.Join, opts.Node.Peers = true, []node.Peer{self}
	}
	if c.opts.Configure != nil {
		c.opts.Configure(m.index, &opts)
	}
	opts.Node.FS = m.disk.behind(opts.Node.FS)
	if opts.Dial == nil {
		opts.Dial = m.link.Dial
	}
	if m.index >= len(c.peers) && len(opts.Node.Seeds) == 0 {
		c.prepareRejoin(m, &opts.Node)
	}
	return opts, nil
}

// prepareRejoin gives a node from Add the seeds that it needs after a Wipe. Until then it has none,
// because it would try to add itself.
func (c *Cluster) prepareRejoin(m *member, opts *node.Options) {
	opts.Rejoin = m.wiped
	for i := range c.Size() {
		if m.wiped && i != m.index {
			opts.Seeds = append(opts.Seeds, address(i, peerPort))
		}
	}
}

func defaultGroups() []kv.GroupOptions {
	groups := []kv.GroupOptions{kv.StoreGroup(1, storeName), kv.LogGroup(2, logName)}
	for i := range groups {
		groups[i].SegmentSize = segmentSize
	}
	return groups
}

// Stop shuts node i down cleanly, if it is running. Its services stop first; see [Cluster.RunService]. The node then
// tries to transfer the leadership of the groups that it leads; see kv.Host.Close.
func (c *Cluster) Stop(i int) {
	m := c.member(i)
	if !m.running {
		return
	}
	m.running = false
	m.withdrawServices()
	m.cancelServices()
	if !m.awaitServices(stopGrace) { // Its last write may wait for a majority, which only Close ends.
		c.t.Logf("kvtest: the service on node %d has not stopped within %v; closing the node", i, stopGrace)
	}
	if err := m.host.Load().Close(); err != nil {
		c.t.Logf("kvtest: stopping %s: %v", c.ID(i), err) // It may have a full disk.
	}
	c.network.closePorts(i)
	c.reapServices(m)
}

// Crash simulates a power failure on node i, if it is running. Its connections break, and its disk
// keeps a random part of the data that was not flushed.
func (c *Cluster) Crash(i int) {
	m := c.member(i)
	if !m.running {
		return
	}
	m.running = false
	m.withdrawServices()
	m.link.setDead(true)
	m.link.Break()
	c.network.closePorts(i)
	c.network.breakConnectionsTo(i)
	m.disk.cutPower()
	// The services learn of the crash only now, when nothing that they write can reach a disk or a peer.
	m.cancelServices()
	_ = m.host.Load().Stop() // It fails, as the disk has no power.
	c.reapServices(m)
}

// Wipe crashes node i, if it is running, and gives it an empty disk. After [Cluster.Restart], the
// node rejoins the cluster.
func (c *Cluster) Wipe(i int) {
	c.Crash(i)
	m := c.member(i)
	m.wiped = true
	m.disk = newDisk(c.opts.Seed + uint64(i) + m.starts<<8)
}

// FillDisk makes every write to the files of node i fail for lack of space, until
// [Cluster.FreeDisk] is called. The disk is still full after [Cluster.Restart], although writes
// succeed while the node is starting.
func (c *Cluster) FillDisk(i int) { c.member(i).disk.fill() }

// FreeDisk makes space available again on the disk of node i, after [Cluster.FillDisk].
func (c *Cluster) FreeDisk(i int) { c.member(i).disk.free() }

// clock is a node.Clock that follows package time, and so the virtual time of a synctest bubble. A
// node's default clock also reads the system's.
type clock struct {
	began   time.Time
	skipped atomic.Int64
}

func (c *clock) skip(d time.Duration) { c.skipped.Add(int64(d)) }

// Monotonic implements node.Clock.
func (c *clock) Monotonic() raft.Monotonic {
	return raft.Monotonic(time.Since(c.began)) + raft.Monotonic(c.skipped.Load())
}

// Wall implements node.Clock.
func (*clock) Wall() int64 { return time.Now().UnixNano() }
