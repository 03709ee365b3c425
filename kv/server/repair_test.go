package server_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

func TestAGroupIsServedAfterItsRepairAtTheStart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		leads, follows := c.leader("kv")
		call[rpc.PutResult](c, leads, "kv", rpc.VerbPut, &rpc.PutArgs{Key: b("k"), Value: b("v")})
		time.Sleep(time.Second)
		c.Stop(follows.index)
		const segment = "data/groups/0000000000000001/ledger-00000001/0000000000000000.seg"
		require.NoError(t, follows.disk.Flip(segment, 4096+9, 1))
		c.restart(follows)
		time.Sleep(10 * time.Second)
		c.SetLeader(follows.index)
		found := call[rpc.GetResult](c, follows, "kv", rpc.VerbGet, &rpc.GetArgs{Key: b("k")})
		require.Equal(t, "v", string(found.Item.Value))
	})
}

// failingFactory can't open a machine, for another reason than damage.
type failingFactory struct{ statemachine.Factory }

func (failingFactory) Open(statemachine.Place) (statemachine.Machine, error) {
	return nil, errors.New("no machine today")
}

// bubbleClock follows the virtual time of a synctest bubble.
type bubbleClock struct{}

func (bubbleClock) Monotonic() node.Monotonic { return node.Monotonic(time.Now().UnixNano()) }
func (bubbleClock) Wall() int64               { return time.Now().UnixNano() }

func TestServingIsNotCalledIfARequiredGroupFailsAfterItsRepair(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network, disks := transport.NewNetwork(), []*disk.Disk{disk.New(1), disk.New(2)}
		peers := []node.Peer{{ID: "n1", Address: "memory:n1"}, {ID: "n2", Address: "memory:n2"}}
		open := func(i int, factory statemachine.Factory, frontends ...kv.Frontend) (*kv.Host, error) {
			group := kv.MachineGroup(1, "own", factory)
			group.SegmentSize, group.Required = 1<<16, true
			return kv.OpenHost(t.Context(), kv.HostOptions{
				Node: node.Options{Dir: "data", ID: peers[i].ID, Peers: peers, FS: disks[i], Logger: silent,
					Transport: network.Transport(peers[i].ID), Clock: bubbleClock{}},
				Groups: []kv.GroupOptions{group}, Frontends: frontends,
			})
		}
		first, err := open(0, newMachines(t))
		require.NoError(t, err)
		second, err := open(1, newMachines(t))
		require.NoError(t, err)
		defer second.Stop()
		time.Sleep(5 * time.Second)
		require.NoError(t, first.Close())
		const segment = "data/groups/0000000000000001/ledger-00000001/0000000000000000.seg"
		require.NoError(t, disks[0].Flip(segment, 4096+9, 1))

		served := false
		_, err = open(0, failingFactory{newMachines(t)}, server.Frontend(server.PortOptions{
			ClientListener: kvtest.New(t, 1).Listen(0, 8000), Serving: func(*server.Server) { served = true },
		}))
		require.ErrorContains(t, err, "no machine today")
		require.False(t, served)
	})
}
