package joining_test

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

const serviceName = "orders.internal:7412"

// site is a network of pipes with a name service, on which a disk can run at any address. Dialing an address
// without a node hangs, as it does for a container that is gone.
type site struct {
	t      *testing.T
	clock  clustertest.Clock
	voters int
	edit   func(*config.Options)
	disks  map[string]*disk.Disk
	nodes  map[string]*instance.Node // by disk

	mu        sync.Mutex
	listeners map[string]*siteListener
	// resolve answers for serviceName. By default it lists the addresses that have a node.
	resolve func(asker string) []string
	// forward maps an address to the one that it leads to. Nodes at cut addresses reach nobody.
	forward map[string]string
	cut     map[string]bool
	conns   map[string][]net.Conn
	lookups int
	// intercept, if set, sees the answer to each query.
	intercept func(asker, address string, answer []byte)
	// queryTime, if set, returns how long a query takes.
	queryTime func(asker, address string) time.Duration
	// lookupTime is how long a lookup of a name takes, and lookupErr how it then fails.
	lookupTime map[string]time.Duration
	lookupErr  error
}

func newSite(t *testing.T, voters int) *site {
	s := &site{
		t: t, voters: voters, edit: func(*config.Options) {}, disks: map[string]*disk.Disk{},
		nodes:     map[string]*instance.Node{},
		listeners: map[string]*siteListener{}, forward: map[string]string{}, cut: map[string]bool{},
		conns: map[string][]net.Conn{}, clock: clustertest.Clock{Began: time.Now()},
	}
	t.Cleanup(func() {
		for name := range s.nodes {
			s.stop(name)
		}
	})
	return s
}

func ip(hosts ...int) (addresses []string) {
	for _, h := range hosts {
		addresses = append(addresses, fmt.Sprintf("10.0.0.%d:7412", h))
	}
	return addresses
}

func (s *site) locked(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

// options returns the options for a node on a disk, which is created if necessary.
func (s *site) options(diskName string, host int) config.Options {
	s.t.Helper()
	if s.disks[diskName] == nil {
		s.disks[diskName] = disk.New(uint64(host))
	}
	at := ip(host)[0]
	tcp, err := transport.NewTCP(transport.TCPOptions{
		Address: at, Listen: s.listen,
		Dial: func(ctx context.Context, to string) (net.Conn, error) { return s.dial(ctx, at, to) },
	})
	require.NoError(s.t, err)
	opts := config.Options{
		Dir: "data", FS: s.disks[diskName], Seeds: []string{serviceName}, Voters: s.voters, AllowJoin: true, Owners: 1,
		Transport: siteTransport{tcp, s}, Logger: slog.New(slog.DiscardHandler), ScrubBytesPerSecond: -1,
		Clock:         s.clock,
		BootstrapWait: time.Second,
	}
	if s.voters == 0 {
		opts.ID = raft.NodeID(diskName)
	}
	s.edit(&opts)
	return opts
}

// start runs a node on a disk.
func (s *site) start(diskName string, host int) *instance.Node {
	s.t.Helper()
	n, err := instance.Open(s.options(diskName, host))
	require.NoError(s.t, err)
	s.nodes[diskName] = n
	_, err = n.OpenGroup(config.GroupOptions{ID: 1, Name: "log", SegmentSize: 1 << 16})
	require.NoError(s.t, err)
	n.StartJoin()
	return n
}

// startAt starts the disks d1, d2 and so on at the hosts with their numbers.
func (s *site) startAt(hosts ...int) {
	for _, h := range hosts {
		s.start(fmt.Sprint("d", h), h)
	}
}

func (s *site) stop(diskNames ...string) {
	for _, name := range diskNames {
		require.NoError(s.t, s.nodes[name].Close())
		delete(s.nodes, name)
	}
}

// requireOneCluster waits until all running nodes have joined the same cluster, and each can read its catalog.
func (s *site) requireOneCluster() (c model.Cluster) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	for name, n := range s.nodes {
		require.NoError(s.t, n.WaitJoined(ctx), name)
		own, err := n.ReadCluster(ctx)
		require.NoError(s.t, err, name)
		require.True(s.t, c.ID == "" || c.ID == own.ID, "%s is in a second cluster", name)
		c = own
	}
	return c
}

func (s *site) requireWaiting(reason string) {
	s.t.Helper()
	time.Sleep(15 * time.Second)
	for _, n := range s.nodes {
		require.Nil(s.t, n.Lineage())
		require.ErrorContains(s.t, n.Joining(), reason)
	}
}

// setCut cuts a host off, or reconnects it.
func (s *site) setCut(host int, cut bool) {
	s.locked(func() {
		at := ip(host)[0]
		s.cut[at] = cut
		for _, conn := range s.conns[at] {
			_ = conn.Close()
		}
		delete(s.conns, at)
	})
}

func (s *site) dial(ctx context.Context, from, to string) (net.Conn, error) {
	near, far := net.Pipe()
	var l *siteListener
	s.locked(func() {
		if target := s.forward[to]; target != "" {
			to = target
		}
		if l = s.listeners[to]; s.cut[from] || s.cut[to] {
			l = nil
		}
		s.conns[from] = append(s.conns[from], near)
		s.conns[to] = append(s.conns[to], far)
	})
	if l == nil {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	select {
	case l.dialed <- far:
		return near, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (s *site) listen(address string) (net.Listener, error) {
	l := &siteListener{s, address, make(chan net.Conn), make(chan struct{})}
	s.locked(func() { s.listeners[address] = l })
	return l, nil
}

type siteListener struct {
	site    *site
	address string
	dialed  chan net.Conn
	closed  chan struct{}
}

func (l *siteListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.dialed:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *siteListener) Close() error {
	l.site.locked(func() { delete(l.site.listeners, l.address) })
	close(l.closed)
	return nil
}

func (l *siteListener) Addr() net.Addr { return l }

func (l *siteListener) Network() string { return "pipe" }

func (l *siteListener) String() string { return l.address }

type siteTransport struct {
	*transport.TCP
	site *site
}

func (t siteTransport) Resolve(ctx context.Context, address string) (found []string, err error) {
	var takes time.Duration
	t.site.locked(func() {
		takes = t.site.lookupTime[address]
		err = t.site.lookupErr
		t.site.lookups++
		switch {
		case address != serviceName:
			found = []string{address}
		case t.site.resolve != nil:
			found = t.site.resolve(t.Addr())
		default:
			for at := range t.site.listeners {
				found = append(found, at)
			}
		}
	})
	if takes > 0 {
		err = cmp.Or(clock.Sleep(ctx, takes), err)
	}
	return found, err
}

func (t siteTransport) Query(ctx context.Context, address string, query []byte) ([]byte, error) {
	if t.site.queryTime != nil {
		select {
		case <-time.After(t.site.queryTime(t.Addr(), address)):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	answer, err := t.TCP.Query(ctx, address, query)
	if t.site.intercept != nil {
		t.site.intercept(t.Addr(), address, answer)
	}
	return answer, err
}

func (s *site) setDNS(addresses []string) {
	s.locked(func() { s.resolve = func(string) []string { return addresses } })
}

func onSite(t *testing.T, voters int, test func(t *testing.T, s *site)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { test(t, newSite(t, voters)) })
}

func TestTenNodesBootstrapFromOneName(t *testing.T) {
	onSite(t, 3, func(t *testing.T, s *site) {
		s.startAt(1, 2, 3, 4, 5, 6, 7, 8, 9, 10)
		require.Len(t, s.requireOneCluster().Nodes, 10)
	})
}

func TestNodesThatAppearOneByOneBootstrapFromOneName(t *testing.T) {
	onSite(t, 3, func(t *testing.T, s *site) {
		s.startAt(1, 2)
		s.requireWaiting("2 of the 3 nodes that Voters asks for")
		for host := 3; host <= 6; host++ {
			s.startAt(host)
			time.Sleep(time.Duration(host) * 400 * time.Millisecond)
		}
		require.Len(t, s.requireOneCluster().Nodes, 6)
	})
}

func TestOneNameFormsAClusterWithoutVoters(t *testing.T) {
	onSite(t, 0, func(t *testing.T, s *site) {
		s.startAt(1)
		s.requireWaiting("set Voters to 1")
		s.startAt(2, 3)
		require.Len(t, s.requireOneCluster().Nodes, 3)
	})
}

func TestOneVoterBootstrapsUnlessItsSeedIsALoadBalancer(t *testing.T) {
	onSite(t, 1, func(t *testing.T, s *site) {
		s.forward[ip(99)[0]] = ip(1)[0]
		s.setDNS(ip(99))
		s.startAt(1)
		s.requireWaiting("may be a load balancer")
		s.stop("d1")
		s.setDNS(ip(1))
		s.startAt(1)
		require.Len(t, s.requireOneCluster().Nodes, 1)
	})
}

func TestBootstrapNeedsEveryAddressAndTheSameVoters(t *testing.T) {
	onSite(t, 3, func(t *testing.T, s *site) {
		s.setDNS(ip(1, 2, 3, 4))
		s.startAt(1, 2, 3)
		s.requireWaiting(ip(4)[0])
		s.voters = 2
		s.startAt(4)
		s.requireWaiting("set the same value on all nodes")
		s.stop("d4")
		s.setDNS(ip(1, 2, 3))
		require.Len(t, s.requireOneCluster().Nodes, 3)
	})
}

func TestBootstrapFromANameWithBothAddressFamilies(t *testing.T) {
	for name, listens := range map[string]bool{"IPv6 answers": true, "IPv6 is unused": false} {
		t.Run(name, func(t *testing.T) {
			onSite(t, 3, func(t *testing.T, s *site) {
				all := ip(1, 2, 3)
				for i, v4 := range ip(1, 2, 3) {
					all = append(all, fmt.Sprintf("[fd00::%d]:7412", i+1))
					if listens {
						s.forward[all[len(all)-1]] = v4
					}
				}
				s.setDNS(all)
				s.startAt(1, 2, 3)
				require.Len(t, s.requireOneCluster().Nodes, 3)
			})
		})
	}
}

func TestOverlappingDNSAnswersFormOneCluster(t *testing.T) {
	onSite(t, 3, func(t *testing.T, s *site) {
		s.resolve = func(asker string) []string {
			if slices.Contains(ip(1, 2), asker) {
				return ip(1, 2, 3)
			}
			return ip(3, 4, 5)
		}
		s.startAt(1, 2, 3, 4, 5)
		require.Len(t, s.requireOneCluster().Nodes, 5)
	})
}

// The first founder is cut off with all promises in hand. One of the others restarts, and sees new nodes only.
func TestASeedKeepsItsPromise(t *testing.T) {
	onSite(t, 3, func(t *testing.T, s *site) {
		s.edit = func(o *config.Options) {
			o.ID = raft.NodeID("n" + o.Transport.Addr()[len("10.0.0."):][:1])
		}
		promised, seen := make(chan struct{}), map[string]bool{}
		s.intercept = func(asker, address string, answer []byte) {
			complete := false
			s.locked(func() {
				if asker == ip(1)[0] && !seen[address] && bytes.Contains(answer, []byte(`"promised"`)) {
					seen[address] = true
					complete = len(seen) == 2
				}
			})
			if complete {
				s.setCut(1, true)
				s.setCut(2, true)
				close(promised)
			}
		}
		s.startAt(1, 2, 3)
		<-promised
		s.stop("d3")
		s.setDNS(ip(3, 4, 5))
		s.startAt(3, 4, 5)
		time.Sleep(30 * time.Second)
		require.ErrorContains(t, s.nodes["d3"].Joining(), "n1 at 10.0.0.1:7412 may have formed a cluster")
		require.NotContains(t, s.nodes["d3"].Joining().Error(), "empty the directories")
		time.Sleep(time.Minute)
		require.ErrorContains(t, s.nodes["d3"].Joining(), "if it is lost, empty the directories of all seeds")
		s.setCut(1, false)
		s.setCut(2, false)
		require.Len(t, s.requireOneCluster().Nodes, 5)
	})
}

func TestDeadAddressesAndStrangersDoNotSlowAJoin(t *testing.T) {
	onSite(t, 3, func(t *testing.T, s *site) {
		s.startAt(1, 2, 3)
		s.requireOneCluster()
		s.edit = func(o *config.Options) {
			o.Cluster = "stranger"
			o.Seeds = nil
		}
		s.startAt(9)
		s.edit = func(*config.Options) {}
		s.setDNS(ip(1, 4, 9, 20, 21, 22))
		began := time.Now()
		require.NoError(t, s.start("d4", 4).WaitJoined(clustertest.Context(t)))
		require.Less(t, time.Since(began), 2*time.Second, "a single query may take this long")
	})
}

func TestAGeneratedNameIsKept(t *testing.T) {
	onSite(t, 1, func(t *testing.T, s *site) {
		s.edit = func(o *config.Options) { o.Seeds = nil }
		generated := s.start("d1", 1).ID()
		require.NotEqual(t, generated, s.start("d2", 2).ID())
		s.stop("d1")
		require.Equal(t, generated, s.start("d1", 1).ID())

		s.voters = 0
		s.start("n1", 3)
		s.stop("n1")
		s.voters = 1
		require.EqualValues(t, "n1", s.start("n1", 3).ID())
	})
}

func TestANamedNodeWithVotersRejoinsAtAnotherAddress(t *testing.T) {
	onSite(t, 3, func(t *testing.T, s *site) {
		named := func(name string, host int) *instance.Node {
			s.edit = func(o *config.Options) { o.ID = raft.NodeID(name) }
			return s.start(name, host)
		}
		named("a", 1)
		named("b", 2)
		named("c", 3)
		s.requireOneCluster()
		s.stop("c")
		delete(s.disks, "c")
		c := named("c", 4)
		s.requireOneCluster()
		require.Equal(t, raft.NodeID("c").WithDirectory(c.Directory()), c.ID())
	})
}

// Here the default transport looks the name up, and the members listen on all interfaces or on IPv4 only.
func TestHostNamesStayTheMembersAddresses(t *testing.T) {
	t.Parallel()
	var seeds, listens []string
	for _, host := range []string{"", "127.0.0.1"} {
		l, err := net.Listen("tcp", host+":0")
		require.NoError(t, err)
		_, port, _ := net.SplitHostPort(l.Addr().String())
		require.NoError(t, l.Close())
		seeds = append(seeds, "localhost:"+port)
		listens = append(listens, host+":"+port)
	}
	var nodes []*instance.Node
	for i, listen := range listens {
		n, err := instance.Open(config.Options{
			Dir: "data", FS: disk.New(1), ID: raft.NodeID(fmt.Sprint("n", i)), Listen: listen, Seeds: seeds,
			Insecure: true, Logger: slog.New(slog.DiscardHandler),
		})
		require.NoError(t, err)
		defer n.Close()
		_, err = n.OpenGroup(config.GroupOptions{ID: 1, Name: "log", SegmentSize: 1 << 16})
		require.NoError(t, err)
		n.StartJoin()
		nodes = append(nodes, n)
	}
	require.NoError(t, nodes[0].WaitJoined(clustertest.Context(t)))
	for i, member := range nodes[0].Cluster().Nodes {
		require.Equal(t, seeds[i], member.Address)
	}
}

func TestNewNodesJoinAClusterThatDNSHides(t *testing.T) {
	for _, voters := range []int{1, 3} {
		t.Run(fmt.Sprint(voters), func(t *testing.T) {
			onSite(t, voters, func(t *testing.T, s *site) {
				s.startAt([]int{1, 2, 3}[:voters]...)
				blue := s.requireOneCluster()
				s.setDNS(ip(4, 5, 6))
				s.startAt(4, 5, 6)
				require.Equal(t, blue.ID, s.requireOneCluster().ID)
			})
		})
	}
}

func TestNewNodesWaitUntilAHiddenMinorityIsGone(t *testing.T) {
	onSite(t, 3, func(t *testing.T, s *site) {
		s.startAt(1, 2, 3)
		old := s.requireOneCluster()
		s.setCut(2, true)
		s.setCut(3, true)
		s.setDNS(ip(4, 5, 6))
		time.Sleep(3 * time.Second)
		s.startAt(4, 5, 6)
		time.Sleep(10 * time.Second)
		require.Nil(t, s.nodes["d4"].Lineage())
		s.stop("d1", "d2", "d3")
		require.NotEqual(t, old.ID, s.requireOneCluster().ID)
	})
}

func TestAClusterWithOtherSeedsDoesNotAttractNewNodes(t *testing.T) {
	onSite(t, 3, func(t *testing.T, s *site) {
		s.startAt(1, 2, 3)
		other := s.requireOneCluster()
		s.setDNS(ip(1, 2, 3, 4, 5, 6)) // Three addresses have passed to another service.
		s.edit = func(o *config.Options) { o.Seeds = ip(4, 5, 6) }
		s.startAt(4, 5, 6)
		require.NoError(t, s.nodes["d4"].WaitJoined(clustertest.Context(t)))
		require.NotContains(t, s.nodes["d4"].Lineage(), other.ID)
	})
}

func TestALongTickStillElectsALeader(t *testing.T) {
	onSite(t, 3, func(t *testing.T, s *site) {
		s.edit = func(o *config.Options) {
			o.ElectionTimeout = 50 * time.Millisecond
			o.HeartbeatInterval = 15 * time.Millisecond
			o.TickInterval = 15 * time.Millisecond
		}
		s.startAt(1, 2, 3)
		s.requireOneCluster()
	})
}
