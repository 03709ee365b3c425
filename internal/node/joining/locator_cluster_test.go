package joining_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// hasty makes the cluster forget a silent node after 36 s.
func hasty(o *config.Options) {
	o.ElectionTimeout = 60 * time.Millisecond
	o.HeartbeatInterval = 20 * time.Millisecond
}

func recordOf(observer, n *instance.Node) (x model.ClusterNode, listed bool) {
	nodes := observer.Cluster().Nodes
	if i := slices.IndexFunc(nodes, func(x model.ClusterNode) bool { return x.ID == n.ID() }); i >= 0 {
		return nodes[i], true
	}
	return x, false
}

func (s *site) requireAddress(diskName, want string) {
	s.t.Helper()
	n := s.nodes[diskName]
	x, _ := recordOf(n, n)
	require.Equal(s.t, want, x.Address)
	m, _ := n.Group("log").Members().Configuration.Member(n.ID())
	require.Equal(s.t, want, m.Address)
}

func (s *site) setAddress(diskName, address string) {
	s.t.Helper()
	n := s.nodes[diskName]
	change := raft.MemberChange{Kind: raft.SetAddress, ID: n.ID(), Address: address}
	require.NoError(s.t, n.ChangeMembers(clustertest.Context(s.t), []raft.MemberChange{change}))
}

func TestAllNodesRestartOnOtherAddresses(t *testing.T) {
	for name, hosts := range map[string][]int{"new": {11, 12, 13}, "swapped": {2, 3, 1}} {
		for _, voters := range []int{0, 1} {
			t.Run(fmt.Sprint(name, voters), func(t *testing.T) {
				onSite(t, voters, func(t *testing.T, s *site) {
					s.startAt(1, 2, 3)
					s.requireOneCluster()
					s.stop("d1", "d2", "d3")
					began := time.Now()
					for i, host := range hosts {
						s.start(fmt.Sprint("d", i+1), host)
					}
					s.requireOneCluster()
					require.Less(t, time.Since(began), 6*time.Second, "a dial to an old address takes 10 s")
					time.Sleep(15 * time.Second)
					for i, host := range hosts {
						s.requireAddress(fmt.Sprint("d", i+1), ip(host)[0])
					}
				})
			})
		}
	}
}

func TestAnIdleClusterAsksNobody(t *testing.T) {
	onSite(t, 3, func(t *testing.T, s *site) {
		queries := 0
		s.intercept = func(string, string, []byte) { s.locked(func() { queries++ }) }
		s.startAt(1, 2, 3, 4)
		s.requireOneCluster()
		time.Sleep(5 * time.Second)
		s.locked(func() { queries, s.lookups = 0, 0 })
		time.Sleep(30 * time.Second)
		s.locked(func() {
			require.Zero(t, queries)
			require.LessOrEqual(t, s.lookups, 61, "one node looks up the seed, twice a second")
		})
	})
}

func TestMembersCallNewNodesWithoutALeader(t *testing.T) {
	for survivor := 1; survivor <= 4; survivor++ { // the leader, two followers and a spare
		t.Run(fmt.Sprint(survivor), func(t *testing.T) {
			onSite(t, 3, func(t *testing.T, s *site) {
				var calls []time.Time
				s.queryTime = func(asker, address string) time.Duration {
					s.locked(func() {
						if address == ip(9)[0] && !s.cut[asker] {
							calls = append(calls, time.Now())
						}
					})
					return 0
				}
				s.startAt(1, 2, 3, 4)
				s.requireOneCluster()
				s.setDNS(ip(9))
				time.Sleep(3 * time.Second)
				for host := 1; host <= 4; host++ {
					if host != survivor {
						s.setCut(host, true)
					}
				}
				time.Sleep(6 * time.Second)
				var longest time.Duration
				s.locked(func() {
					require.NotEmpty(t, calls)
					for i, next := range append(calls[1:], time.Now()) {
						longest = max(longest, next.Sub(calls[i]))
					}
				})
				require.Less(t, longest, 1500*time.Millisecond, "empty nodes would have formed a cluster")
			})
		})
	}
}

func TestAnOperatorsAddressStays(t *testing.T) {
	onSite(t, 0, func(t *testing.T, s *site) {
		s.startAt(1, 2, 3)
		s.requireOneCluster()
		s.setAddress("d3", ip(33)[0])
		time.Sleep(20 * time.Second)
		s.requireAddress("d3", ip(33)[0]) // where it is about to move

		s.locked(func() { s.forward[ip(33)[0]] = ip(3)[0] })
		s.stop("d3")
		s.startAt(3)
		time.Sleep(20 * time.Second)
		s.requireAddress("d3", ip(33)[0]) // which is a proxy now
	})
}

func TestAProxyInPeersStaysWhileItIsDown(t *testing.T) {
	onSite(t, 0, func(t *testing.T, s *site) {
		s.forward[ip(22)[0]] = ip(2)[0]
		s.edit = func(o *config.Options) {
			o.Seeds = nil
			o.Listen = o.Transport.Addr()
			o.Peers = []model.Peer{{ID: "d1", Address: ip(1)[0]}, {ID: "d2", Address: ip(22)[0]}}
		}
		s.startAt(1, 2)
		time.Sleep(5 * time.Second)
		s.stop("d2")
		s.locked(func() { clear(s.forward) })
		s.startAt(2)
		time.Sleep(30 * time.Second)
		s.requireOneCluster()
		s.requireAddress("d2", ip(22)[0])
	})
}

func TestAHostNameOutlastsSlowDNS(t *testing.T) {
	onSite(t, 0, func(t *testing.T, s *site) {
		const name = "c.internal:7412"
		s.forward[name] = ip(3)[0]
		s.startAt(1, 2, 3)
		s.requireOneCluster()
		s.setAddress("d3", name)
		s.stop("d3")
		s.start("d3", 13)
		time.Sleep(30 * time.Second)
		s.locked(func() { s.forward[name] = ip(13)[0] })
		time.Sleep(60 * time.Second)
		s.requireAddress("d3", name)
	})
}

func TestACloneDoesNotTakeTheAddress(t *testing.T) {
	onSite(t, 0, func(t *testing.T, s *site) {
		s.startAt(1, 2, 3)
		s.requireOneCluster()
		s.disks["clone"] = s.disks["d3"].Clone()
		s.edit = func(o *config.Options) { o.ID = "d3" }
		clone := s.start("clone", 13)
		time.Sleep(20 * time.Second)
		require.Error(t, clone.Cloned())
		s.requireAddress("d3", ip(3)[0])
	})
}

// awaitForgotten waits until the observer's cluster has removed a node.
func awaitForgotten(t *testing.T, observer, n *instance.Node) {
	t.Helper()
	require.Eventually(t, func() bool {
		_, listed := recordOf(observer, n)
		return !listed
	}, time.Minute, time.Second)
	time.Sleep(time.Second)
}

func (s *site) requireReturned(observer *instance.Node, diskName string) {
	s.t.Helper()
	n := s.nodes[diskName]
	require.Eventually(s.t, func() bool {
		_, member := observer.Group("log").Members().Configuration.Member(n.ID())
		return member
	}, 20*time.Second, 100*time.Millisecond)
	s.requireOneCluster()
	_, err := n.Group("log").Read(clustertest.Context(s.t))
	require.NoError(s.t, err)
}

func TestAForgottenNodeReturns(t *testing.T) {
	onSite(t, 1, func(t *testing.T, s *site) {
		s.edit = hasty
		s.startAt(1)
		voter := s.nodes["d1"]
		s.requireOneCluster()
		s.startAt(2, 3, 4)
		s.requireOneCluster()
		restarted, cutOff, removed := s.nodes["d2"], s.nodes["d3"], s.nodes["d4"]
		s.stop("d2", "d4")
		s.setCut(3, true)
		removal := raft.MemberChange{Kind: raft.RemoveMember, ID: removed.ID()}
		require.NoError(t, voter.ChangeMembers(clustertest.Context(t), []raft.MemberChange{removal}))
		awaitForgotten(t, voter, restarted)
		awaitForgotten(t, voter, cutOff)

		s.setCut(3, false)
		s.requireReturned(voter, "d3")
		s.start("d2", 12)
		s.requireReturned(voter, "d2")
		s.startAt(4)
		time.Sleep(5 * time.Second)
		_, listed := recordOf(voter, removed)
		require.False(t, listed, "an operator's removal is final")
	})
}

func TestAForgottenVoterReturnsToStrangers(t *testing.T) {
	onSite(t, 3, func(t *testing.T, s *site) {
		s.edit = hasty
		s.startAt(1, 2, 3)
		s.requireOneCluster()
		first := s.nodes["d1"]
		for old := 1; old <= 3; old++ {
			s.startAt(old + 3)
			s.requireOneCluster()
			s.stop(fmt.Sprint("d", old))
			time.Sleep(2 * time.Second)
		}
		awaitForgotten(t, s.nodes["d4"], first)
		s.start("d1", 11)
		s.requireReturned(s.nodes["d4"], "d1")
	})
}
