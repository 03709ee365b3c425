package joining_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/admission"
	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/controller"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
)

func defaultBootstrapWait(o *config.Options) { o.BootstrapWait = 0 }

// splitDNS shows the hosts 1 to 3 only each other, and everybody else the hosts 4 to 6.
func (s *site) splitDNS() {
	s.locked(func() {
		s.resolve = func(asker string) []string {
			if slices.Contains(ip(1, 2, 3), asker) {
				return ip(1, 2, 3)
			}
			return ip(4, 5, 6)
		}
	})
}

// formTwoClusters forms one on the hosts 1 to 3, and then one on the hosts 4 to 6.
func (s *site) formTwoClusters() {
	s.splitDNS()
	s.startAt(1, 2, 3)
	s.requireOneCluster()
	s.startAt(4, 5, 6)
	time.Sleep(5 * time.Second)
	require.NoError(s.t, s.nodes["d4"].Joining())
}

// requireWrites checks that a write on each host ends with the wanted error, and that reads work.
func (s *site) requireWrites(want error, hosts ...int) {
	s.t.Helper()
	for _, h := range hosts {
		n := s.nodes[fmt.Sprint("d", h)]
		_, err := n.Group("log").Append(clustertest.Context(s.t), replica.AppendOptions{Forward: true}, []byte("order"))
		require.ErrorIs(s.t, err, want, "host %d", h)
		require.NotErrorIs(s.t, err, config.ErrUncertain)
		require.Equal(s.t, want != nil, n.Fenced() != nil, "host %d", h)
		_, err = n.Group("log").Record(1)
		require.NoError(s.t, err)
	}
}

func (s *site) conflicts(hosts ...int) (all []string) {
	for _, h := range hosts {
		all = append(all, s.nodes[fmt.Sprint("d", h)].Cluster().Conflicts...)
	}
	return all
}

func TestNewNodesOutwaitADNSCache(t *testing.T) {
	onSite(t, 3, func(t *testing.T, s *site) {
		s.splitDNS()
		s.startAt(1, 2, 3)
		blue := s.requireOneCluster()
		s.edit = defaultBootstrapWait
		s.startAt(4, 5, 6)
		time.Sleep(30 * time.Second)
		require.ErrorContains(t, s.nodes["d4"].Joining(), "BootstrapWait")
		s.setDNS(ip(4, 5, 6))
		require.Equal(t, blue.ID, s.requireOneCluster().ID)
	})
}

func TestOnlyASharedNameDelaysABootstrap(t *testing.T) {
	for name, c := range map[string]struct {
		hosts []int
		seeds []string
		limit time.Duration
	}{
		"a name":      {[]int{1, 2, 3}, []string{serviceName}, 42 * time.Second},
		"a list":      {[]int{1, 2, 3}, ip(1, 2, 3), 8 * time.Second},
		"single node": {[]int{1}, []string{serviceName}, 8 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			onSite(t, len(c.hosts), func(t *testing.T, s *site) {
				s.edit = func(o *config.Options) {
					defaultBootstrapWait(o)
					o.Seeds = c.seeds
				}
				began := time.Now()
				s.startAt(c.hosts...)
				s.requireOneCluster()
				require.Less(t, time.Since(began), c.limit)
			})
		})
	}
}

func TestANewClusterIsFencedUntilItIsReinstated(t *testing.T) {
	onSite(t, 3, func(t *testing.T, s *site) {
		s.formTwoClusters()
		s.setDNS(ip(4)) // The other members learn it from this one.
		time.Sleep(2 * time.Second)
		s.requireWrites(config.ErrOtherCluster, 4, 5, 6)
		s.requireWrites(nil, 1, 2, 3)
		require.Contains(t, fmt.Sprint(s.conflicts(1, 2, 3)), "keep this one running")
		require.Contains(t, s.conflicts(5)[0], "move their directories aside")

		s.stop("d1", "d2", "d3", "d4", "d5", "d6")
		time.Sleep(time.Hour)
		s.startAt(4, 5, 6, 7)
		s.requireOneCluster()
		time.Sleep(time.Second)
		s.requireWrites(config.ErrOtherCluster, 4, 5, 6, 7)

		s.stop("d5", "d7")
		require.NoError(t, admission.Reinstate(s.disks["d5"], "data"))
		s.startAt(5, 8)
		s.requireOneCluster()
		s.startAt(7) // It has missed the decision.
		// The site answers no dial that began while a host was down, so some links are back only after its timeout.
		time.Sleep(12 * time.Second)
		s.requireWrites(nil, 4, 5, 6, 7, 8)
	})
}

func TestAFencedClusterJoinsTheOlderOneWithEmptyDirectories(t *testing.T) {
	onSite(t, 3, func(t *testing.T, s *site) {
		s.formTwoClusters()
		s.setDNS(ip(1, 2, 3)) // Here the new cluster calls the old one.
		time.Sleep(2 * time.Second)
		s.requireWrites(config.ErrOtherCluster, 4, 5, 6)
		for _, name := range []string{"d4", "d5", "d6"} {
			s.stop(name)
			delete(s.disks, name)
		}
		s.startAt(4, 5, 6)
		s.requireOneCluster()
		time.Sleep(11 * time.Second)
		s.requireWrites(nil, 1, 2, 3, 4, 5, 6)
		require.Empty(t, s.conflicts(1, 2, 3, 4, 5, 6))
	})
}

func TestClustersThatHaveServedForLongOnlyReportEachOther(t *testing.T) {
	onSite(t, 3, func(t *testing.T, s *site) {
		s.formTwoClusters()
		s.stop("d1", "d2", "d3", "d4", "d5", "d6")
		time.Sleep(10 * time.Minute)
		s.startAt(4, 5, 6, 7) // Neither a restart nor a new member makes a cluster new.
		s.requireOneCluster()
		s.setDNS(ip(4, 5, 6, 7))
		s.startAt(1, 2, 3)
		time.Sleep(8 * time.Second)
		s.requireWrites(nil, 1, 2, 3, 4, 5, 6, 7)
		require.NotEmpty(t, s.conflicts(1, 2, 3))
		require.NotEmpty(t, s.conflicts(7))
	})
}

func TestAReusedAddressFencesNobody(t *testing.T) {
	onSite(t, 3, func(t *testing.T, s *site) {
		s.edit = func(o *config.Options) {
			if slices.Contains(ip(4, 5, 6), o.Transport.Addr()) {
				o.Seeds = ip(4, 5, 6)
			}
		}
		s.formTwoClusters()
		s.setDNS(ip(1, 2, 3, 4))
		time.Sleep(2 * time.Second)
		s.requireWrites(nil, 1, 2, 3, 4, 5, 6)
		require.Empty(t, s.conflicts(1, 2, 3, 4, 5, 6))
	})
}

func TestAPredecessorDoesNotFenceItsSuccessor(t *testing.T) {
	onSite(t, 3, func(t *testing.T, s *site) {
		s.startAt(1, 2, 3)
		s.requireOneCluster()
		s.stop("d1", "d2", "d3")
		_, err := controller.Recover(clustertest.Context(t), controller.RecoverOptions{Dir: "data", FS: s.disks["d1"]})
		require.NoError(t, err)
		s.start("d1", 11)
		s.startAt(2)
		time.Sleep(8 * time.Second)
		s.requireWrites(nil, 1)
		require.Contains(t, fmt.Sprint(s.conflicts(1)), "this one replaces that one")
		require.Contains(t, fmt.Sprint(s.conflicts(2)), "replaces this one")
	})
}
