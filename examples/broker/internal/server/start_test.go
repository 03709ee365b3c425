package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/caller"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/datadir"
	"github.com/ledgerkv/ledgerkv/examples/broker/namesrv"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/node"
)

func TestTheSampleFilesListenOnLoopbackAndShareNoPort(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("../../conf/*.conf")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	used := map[int]string{}
	for _, file := range files {
		c, err := config.Load(file)
		require.NoError(t, err)
		require.Equal(t, []string{"127.0.0.1", "127.0.0.1"}, []string{c.Bind, c.Host}, file)
		require.False(t, isPortConfigured(c, c.Port-2), file)
		for _, port := range []int{c.Port - 2, c.Port, c.HAPort} {
			require.Empty(t, used[port], "port %d of %s", port, file)
			used[port] = file
		}
	}
}

func TestABrokerDoesNotStartEmptyOnRocketMQsStore(t *testing.T) {
	t.Parallel()
	for dir, text := range map[string]string{
		"commitlog":       "",
		"dledger-n0/data": "enableDLegerCommitLog=true\ndLegerSelfId=n0\ndLegerPeers=n0-127.0.0.1:1",
		"dledger-n1/data": "storePathCommitLog=ROOT/new",
		"elsewhere":       "storePathDLedgerCommitLog=ROOT/elsewhere",
		"second":          "storePathCommitLog=ROOT/first,ROOT/second",
	} {
		root := t.TempDir()
		c, err := config.Parse(strings.ReplaceAll("storePathRootDir=ROOT\n"+text, "ROOT", filepath.ToSlash(root)))
		require.NoError(t, err)
		require.NoError(t, os.MkdirAll(filepath.Join(root, dir), 0o700))
		require.NoError(t, datadir.Check(t.Context(), c, logger()), "%s has no messages", dir)
		require.NoError(t, os.WriteFile(filepath.Join(root, dir, "00000000001073741824"), nil, 0o600))
		_, err = openBroker(c, logger())
		require.ErrorContains(t, err, "holds a commit log of RocketMQ", dir)
	}
}

func TestTheVIPPortsAnswer(t *testing.T) {
	t.Parallel()
	port := freePorts(t, 6)
	parsed, err := config.Parse(fmt.Sprintf("brokerName=a\nbindAddress=127.0.0.1\nlistenPort=%d\nhaListenPort=%d\n"+
		"masterAddress=127.0.0.1:%d\nstorePathRootDir=%s", port+2, port+1, port+5, filepath.ToSlash(t.TempDir())))
	require.NoError(t, err)
	b, err := openBroker(parsed, logger())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, b.Close()) })
	c := caller.New("")
	defer c.Close()
	b.waitMaster(t)
	_, err = c.RuntimeInfo(t.Context(), fmt.Sprint("127.0.0.1:", port))
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		_, err := c.RuntimeInfo(t.Context(), fmt.Sprint("127.0.0.1:", port+3))
		return err == nil
	}, patience, 5*time.Millisecond)
}

func TestTheVIPPortTakesNoConfiguredPort(t *testing.T) {
	t.Parallel()
	b := &Broker{log: logger(), config: config.Config{
		Role: config.Master, Port: 10, HAPort: 20, MasterAddress: "h:30", NameServers: []string{"h:40"},
		Peers: []config.Peer{{ID: "n1", Address: "h:50"}},
	}}
	for _, port := range []string{"0", "12", "22", "32", "42", "52"} {
		_, ok := b.vipAddress(net.JoinHostPort("h", port))
		require.False(t, ok, port)
	}
	vip, _ := b.vipAddress("h:10")
	require.Equal(t, "h:8", vip)
	b.config.NoVIPPort = true
	_, ok := b.vipAddress("h:10")
	require.False(t, ok)
}

// waitListed blocks until the name server lists a broker.
func waitListed(t *testing.T, c *caller.Client, b *Broker) {
	t.Helper()
	require.Eventually(t, func() bool {
		cluster, _ := c.Cluster(t.Context())
		return cluster.Brokers[b.config.Name].Addresses[fmt.Sprint(b.slaveNumber())] == b.address
	}, patience, 5*time.Millisecond)
}

func TestAnElectedBrokerRejoinsWithAnEmptyDisk(t *testing.T) {
	t.Parallel()
	c := three(t)
	small := c.client()
	mustSend(t, small, "orders", "before")
	for _, b := range c.brokers {
		pullAll(t, small, b.address, "orders", 1)
	}
	c.stop(0, 3)
	require.NoError(t, os.RemoveAll(c.configs[2].Root))
	c.start(2, 3)
	_, listed := c.brokers[2].registrationOnceJoined()
	require.False(t, listed, "it has nothing to copy from yet")

	c.start(0, 2)
	require.Contains(t, pullAll(t, small, c.brokers[2].address, "orders", 1), "before")
	require.Eventually(t, c.brokers[2].hasJoined, patience, 5*time.Millisecond)
	// A joint configuration still needs a majority of the old members, and so both other brokers.
	require.Eventually(t, func() bool {
		b := c.brokers[2]
		return !b.messages.Members().Configuration.Joint && !b.store.Members().Configuration.Joint
	}, patience, 5*time.Millisecond)
	c.stop(0, 1)
	mustSend(t, small, "orders", "after") // needs the vote of the new disk
}

// TestAMasterAndItsSlaveLoseTheirDisks takes one pair through each mishap in turn.
func TestAMasterAndItsSlaveLoseTheirDisks(t *testing.T) {
	t.Parallel()
	c, o := withSlave(t, "ASYNC_MASTER")
	o.must(remoting.SendMessage, "x", "topic", "orders")
	c.stop(0, 2)

	swapped := c.configs[1]
	swapped.Role = config.Master
	require.ErrorContains(t, datadir.Check(t.Context(), swapped, logger()), "brokerId=1 again, and run: broker promote")
	swapped = c.configs[0]
	swapped.Role = config.Slave
	require.ErrorContains(t, datadir.Check(t.Context(), swapped, logger()), "belongs to a master")

	require.NoError(t, os.RemoveAll(c.configs[1].Root))
	c.start(1, 2)
	slave := c.brokers[1]
	_, listed := slave.registrationOnceJoined()
	require.False(t, listed, "it has nothing to copy from yet")
	c.start(0, 1)
	waitListed(t, o.client, slave)
	require.Equal(t, []string{"x"}, pullAll(t, o.client, slave.address, "orders", 1))
	require.Len(t, slave.messages.Members().Configuration.Members, 2, "the lost directory is no member any more")

	c.stop(0, 1)
	require.NoError(t, os.RemoveAll(c.configs[0].Root))
	require.Eventually(t, func() bool { // the search is limited in time, and a check changes nothing
		err := datadir.Check(t.Context(), c.configs[0], logger(), o.client)
		return err != nil && strings.Contains(err.Error(), "is empty, but the slave at "+slave.address)
	}, patience, 5*time.Millisecond)

	c.stop(1, 2) // so the master finds no slave
	c.start(0, 2)
	require.Eventually(t, func() bool {
		empty := c.brokers[0]
		return errors.Is(empty.messages.Role().Err, node.ErrOtherCluster) && empty.master.Load() == nil
	}, patience, 5*time.Millisecond, "the slave's call stops the empty master")
	require.Error(t, c.brokers[1].askMaster(t.Context()))
	c.stop(0, 2)
	require.NoError(t, datadir.Promote(t.Context(), c.configs[1], logger()))
	c.start(1, 2)
	require.Equal(t, []string{"x"}, pullAll(t, o.client, c.brokers[c.master()].address, "orders", 1))
}

// A slave that rejects the master's account or connection may still have the only copy of the data.
func TestAnEmptyMasterDoesNotStartIfItsSlaveRejectsIt(t *testing.T) {
	t.Parallel()
	accounts, _ := aclSettings(t)
	for reason, slaveOnly := range map[string]string{
		"no access key":        accounts,
		"connection is closed": "\ntls.server.mode=enforcing",
	} {
		t.Run(reason, func(t *testing.T) {
			t.Parallel()
			port := freePorts(t, 2)
			c := startCluster(t, fmt.Sprintf("brokerName=a\nhaListenPort=%d", port),
				fmt.Sprintf("brokerName=a\nbrokerRole=SLAVE\nbrokerId=1\nhaListenPort=%d", port+1)+slaveOnly)
			client, slave := c.client(), c.brokers[1]
			mustSend(t, client, "orders", "x")
			waitListed(t, client, slave)
			c.stop(0, 1)
			require.NoError(t, os.RemoveAll(c.configs[0].Root))

			var err error
			c.brokers[0], err = openBroker(c.configs[0], logger())
			require.ErrorContains(t, err, "the slave at "+slave.address+" may have the data")
			require.ErrorContains(t, err, reason)
			require.NoDirExists(t, c.configs[0].Dir)

			c.stop(1, 2)
			c.start(0, 1)
		})
	}
}

func TestAnEmptyMasterWaitsForANameServer(t *testing.T) {
	t.Parallel()
	port := freePorts(t, 2)
	c, err := config.Parse(fmt.Sprintf("brokerName=a\nbindAddress=127.0.0.1\nlistenPort=0\nhaListenPort=%d\n"+
		"namesrvAddr=127.0.0.1:%d\nstorePathRootDir=%s", port, port+1, filepath.ToSlash(t.TempDir())))
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	_, err = Open(ctx, c, "", logger())
	require.ErrorIs(t, err, context.DeadlineExceeded)
	require.NoDirExists(t, c.Dir)

	names, err := namesrv.Open(c.NameServers[0], logger())
	require.NoError(t, err)
	b, err := openBroker(c, logger())
	names.Close()
	require.NoError(t, err)
	require.NoError(t, b.Close())
	b, err = openBroker(c, logger())
	require.NoError(t, err, "a master with a directory needs no name server")
	require.NoError(t, b.Close())
}
