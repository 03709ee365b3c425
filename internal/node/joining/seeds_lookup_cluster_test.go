package joining_test

import (
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/controller"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/node/model"
)

func (s *site) slowDNS(name string, takes time.Duration) {
	s.locked(func() { s.lookupTime = map[string]time.Duration{name: takes} })
}

func TestNodesBootstrapWhileTheFirstNameServerIsDown(t *testing.T) {
	onSite(t, 3, func(t *testing.T, s *site) {
		s.slowDNS(serviceName, 5*time.Second)
		s.startAt(1, 2, 3)
		require.Len(t, s.requireOneCluster().Nodes, 3)
	})
}

func TestALookupThatHangsDelaysNoOtherSeed(t *testing.T) {
	const hanging = "hanging.internal:7412"
	onSite(t, 3, func(t *testing.T, s *site) {
		s.startAt(1, 2, 3)
		s.requireOneCluster()
		s.slowDNS(hanging, time.Hour)
		s.forward[hanging] = ip(1)[0]
		s.edit = func(o *config.Options) { o.Seeds = []string{hanging, serviceName} }
		n := s.start("d4", 4)
		time.Sleep(1900 * time.Millisecond)
		require.NotNil(t, n.Lineage())
	})
}

func TestABootstrapOutwaitsTheTroubleOfTheMembersDNS(t *testing.T) {
	for name, disturb := range map[string]func(*site){
		"slow": func(s *site) {
			s.slowDNS(serviceName, 10*time.Second)
			time.Sleep(30 * time.Second)
		},
		"down": func(s *site) {
			s.locked(func() { s.lookupErr = &net.DNSError{Err: "server misbehaving"} })
			time.Sleep(30 * time.Second)
			s.locked(func() { s.lookupErr = nil })
			time.Sleep(10 * time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			onSite(t, 3, func(t *testing.T, s *site) {
				s.splitDNS()
				s.startAt(1, 2, 3)
				blue := s.requireOneCluster()
				s.edit = defaultBootstrapWait
				s.startAt(4, 5, 6)
				time.Sleep(4 * time.Second)
				disturb(s)
				s.setDNS(ip(4, 5, 6))
				require.Equal(t, blue.ID, s.requireOneCluster().ID)
			})
		})
	}
}

func TestAnInitialMemberAsksEveryAddressOfASlowSeed(t *testing.T) {
	onSite(t, 0, func(t *testing.T, s *site) {
		s.startAt(1, 2, 3)
		running := s.requireOneCluster()
		s.slowDNS(serviceName, 500*time.Millisecond)
		s.locked(func() { s.forward[serviceName] = ip(4)[0] }) // A dial by name reaches one node, here the new one.
		s.edit = func(o *config.Options) {
			o.Peers = []model.Peer{{ID: "d4", Address: ip(4)[0]}}
			o.Seeds = append(ip(4), serviceName)
		}
		s.startAt(4)
		time.Sleep(10 * time.Second)
		require.Equal(t, running.ID, s.requireOneCluster().ID)
	})
}

func TestASecondRecoveryFindsTheFirstAtASlowSeed(t *testing.T) {
	onSite(t, 3, func(t *testing.T, s *site) {
		s.startAt(1, 2, 3)
		s.requireOneCluster()
		s.stop("d1", "d2", "d3")
		for _, name := range []string{"d1", "d2"} {
			_, err := controller.Recover(clustertest.Context(t),
				controller.RecoverOptions{Dir: "data", FS: s.disks[name]})
			require.NoError(t, err)
		}
		s.startAt(1)
		s.slowDNS(serviceName, 5*time.Second)
		s.locked(func() { s.forward[serviceName] = ip(2)[0] })
		n, err := instance.Open(s.options("d2", 2))
		if err == nil {
			s.nodes["d2"] = n
		}
		require.ErrorIs(t, err, config.ErrOtherCluster)
	})
}

func TestATransportMayDialSeedsThatDNSDoesNotKnow(t *testing.T) {
	onSite(t, 0, func(t *testing.T, s *site) {
		s.lookupErr = &net.DNSError{Err: "no such host", IsNotFound: true}
		s.edit = func(o *config.Options) { o.Seeds = ip(1, 2, 3) }
		s.startAt(1, 2, 3)
		require.Len(t, s.requireOneCluster().Nodes, 3)
	})
}
