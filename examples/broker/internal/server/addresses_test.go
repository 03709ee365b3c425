package server

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/secure"
)

// Without name servers and peers, nothing dials the advertised address.
func TestWhereTheReplicationPortListens(t *testing.T) {
	t.Parallel()
	const (
		foreign   = "192.0.2.10"
		local     = "127.0.0.1"
		forwarded = "brokerIP1=" + foreign + "\nbindAddress=" + local
		elected   = "\nenableDLegerCommitLog=true\ndLegerSelfId=n0\ndLegerPeers=n0-"
	)
	for name, test := range map[string]struct{ file, clients, peers string }{
		"master":             {forwarded + "\nhaListenPort=", foreign, foreign},
		"slave":              {forwarded + "\nbrokerRole=SLAVE\nbrokerId=1\nhaListenPort=", foreign, foreign},
		"DLedger":            {forwarded + elected + foreign + ":", foreign, foreign},
		"DLedger, local":     {"brokerIP1=" + foreign + elected + local + ":", foreign, local},
		"nothing is foreign": {"brokerIP1=" + local + "\nhaListenPort=", local, local},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			port := fmt.Sprint(freePorts(t, 1))
			dir := t.TempDir()
			c, err := config.Parse(test.file + port + "\nbrokerName=a\nlistenPort=0\nstorePathRootDir=" +
				filepath.ToSlash(dir))
			require.NoError(t, err)
			c.Insecure = c.Bind == "" // Its client port is on every interface.
			log, err := os.Create(filepath.Join(dir, "log"))
			require.NoError(t, err)
			defer log.Close()
			b, err := Open(t.Context(), c, local+":0", slog.New(slog.NewTextHandler(log, nil)))
			require.NoError(t, err)
			defer func() { require.NoError(t, b.Close()) }()

			registration, _ := b.registration()
			require.Contains(t, registration.Address, test.clients+":")
			require.Equal(t, net.JoinHostPort(test.peers, port), registration.ReplicationAddress)
			host := b.store.Host()
			require.Equal(t, registration.ReplicationAddress, host.Options().Node.Listen, "the node announces this")
			require.Equal(t, net.JoinHostPort(local, port), host.Node().Addr())
			require.Contains(t, host.Addr("client"), local+":")
			if test.peers == foreign {
				logged, err := os.ReadFile(log.Name())
				require.NoError(t, err)
				require.Contains(t, string(logged), "listens on bindAddress")
			}
		})
	}
}

func TestAMasterAndItsSlaveBothMove(t *testing.T) {
	t.Parallel()
	port := freePorts(t, 2)
	c, o := withSlave(t, "ASYNC_MASTER")
	mustSend(t, o.client, "orders", "before")
	waitListed(t, o.client, c.brokers[1])
	c.stop(0, 2)

	c.configs[0].HAPort = port
	c.configs[1].HAPort = port + 1
	c.start(0, 2)
	client := c.client()
	mustSend(t, client, "orders", "after")
	require.ElementsMatch(t, []string{"before", "after"}, pullAll(t, client, c.brokers[1].address, "orders", 2))
}

func TestSlavesSwapAddressesWhileTheirMasterMoves(t *testing.T) {
	t.Parallel()
	port := freePorts(t, 4)
	file := func(role string, id int) string {
		return fmt.Sprintf("brokerName=a\nbrokerRole=%s\nbrokerId=%d\nhaListenPort=%d", role, id, port+id)
	}
	c := startCluster(t, file("ASYNC_MASTER", 0), file("SLAVE", 1), file("SLAVE", 2))
	client := c.client()
	mustSend(t, client, "orders", "before")
	for _, slave := range c.brokers[1:] {
		waitListed(t, client, slave)
	}
	c.stop(0, 3)

	c.configs[0].HAPort = port + 3
	c.configs[1].HAPort = port + 2
	c.configs[2].HAPort = port + 1
	c.start(0, 3)
	client = c.client()
	mustSend(t, client, "orders", "after")
	for _, slave := range c.brokers[1:] {
		require.ElementsMatch(t, []string{"before", "after"}, pullAll(t, client, slave.address, "orders", 2))
	}
}

func TestAnEmptySlaveAtANewAddressReplacesItsPredecessor(t *testing.T) {
	t.Parallel()
	port := freePorts(t, 1)
	c, o := withSlave(t, "ASYNC_MASTER")
	waitListed(t, o.client, c.brokers[1])
	master := o.broker.master.Load()
	require.Len(t, master.changesForSlave("slave-1.00000000", "127.0.0.1:1"), 1, "a running slave stays")
	lost := c.brokers[1].self
	c.stop(1, 2)
	require.Eventually(t, func() bool { return !master.isConnected(lost) }, patience, 5*time.Millisecond)
	require.Len(t, master.changesForSlave("slave-2.00000000", "127.0.0.1:1"), 1, "one with another brokerId stays")

	require.NoError(t, os.RemoveAll(c.configs[1].Root))
	c.configs[1].HAPort = port
	c.start(1, 2)
	waitListed(t, o.client, c.brokers[1])
	require.Eventually(t, func() bool {
		_, inLog := master.messages.Members().Configuration.Member(lost)
		_, inStore := master.store.Members().Configuration.Member(lost)
		return !inLog && !inStore
	}, patience, 5*time.Millisecond)
}

func TestAForwardedReplicationPortUsesTLS(t *testing.T) {
	t.Parallel()
	ca, root, err := secure.NewAuthority("DefaultCluster/a", 24*time.Hour)
	require.NoError(t, err)
	c := startCluster(t, fmt.Sprintf("brokerName=a\nbrokerIP1=192.0.2.10\nhaListenPort=%d", freePorts(t, 1))+
		tlsSettings(t, ca, root, "master", "tls.replication."))
	dialer := tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true}}
	conn, err := dialer.DialContext(patient(t), "tcp", c.brokers[0].store.Host().Node().Addr())
	require.NoError(t, err)
	conn.Close()
}
