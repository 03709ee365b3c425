package server

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
)

func TestPortsOffLoopbackNeedProtection(t *testing.T) {
	t.Parallel()
	const (
		client      = "the client port"
		replication = "the replication port"
		local       = "brokerIP1=127.0.0.1\n"
		everywhere  = local + "bindAddress=0.0.0.0\n"
		accounts    = "aclEnable=true\n"
		trusts      = "tls.server.trustCertPath=ca\ntls.server.need.client.auth="
		enforcing   = "\ntls.server.mode=enforcing\n"
		named       = accounts + "brokerIP1=broker.example\n"
		peers       = "tls.replication.certPath=c\ntls.replication.keyPath=k\ntls.replication.trustCertPath=ca\n"
		elected     = "enableDLegerCommitLog=true\ndLegerSelfId=n0\ndLegerPeers="
	)
	for _, test := range []struct{ file, bind, refused string }{
		{file: "", bind: "127.0.0.1"},
		{file: "brokerIP1=localhost\nnamesrvAddr=localhost:9876", bind: "localhost"},
		{file: elected + "n0-127.0.0.1:1;n1-127.0.0.2:1", bind: "127.0.0.1"},
		{file: local + accounts, bind: ""},
		{file: local + trusts + "require" + enforcing, bind: ""},
		{file: named + peers, bind: ""},
		{file: everywhere, refused: client + " 0.0.0.0:10911 (listenPort)"},
		{file: local + "namesrvAddr=names.example:9876", refused: client + " :10911"},
		{file: local + "masterAddress=0.0.0.0:10901", refused: client + " 0.0.0.0:10901 (masterAddress)"},
		{file: everywhere + trusts + "require", refused: client},
		{file: everywhere + trusts + "optional" + enforcing, refused: client},
		{file: everywhere + peers, refused: client},
		{file: named, refused: replication + " broker.example:10912"},
		{file: named + peers + "tls.replication.mode=permissive", refused: replication},
		{file: named + "brokerRole=SLAVE\nbrokerId=1", refused: replication},
		{file: accounts + "brokerIP1=192.0.2.10", refused: replication + " :10912"},
		{file: local + accounts + elected + "n0-0.0.0.0:1", refused: replication + " 0.0.0.0:1"},
	} {
		c, err := config.Parse("brokerName=a\n" + test.file)
		require.NoError(t, err, test.file)
		placed, err := Place(c, logger())
		if test.refused == "" {
			require.NoError(t, err, test.file)
			require.Equal(t, test.bind, placed.Bind, test.file)
		} else {
			require.ErrorContains(t, err, test.refused, test.file)
			require.ErrorContains(t, err, "-insecure")
		}
		c.Insecure = true
		placed, err = Place(c, logger())
		require.NoError(t, err, test.file)
		require.Equal(t, c.Bind, placed.Bind, "with -insecure, the file works as in RocketMQ")
	}
}

// parseAlone returns the configuration of a master without name servers, so nothing dials its address.
func parseAlone(t *testing.T, text string) config.Config {
	c, err := config.Parse(fmt.Sprintf("%s\nbrokerName=a\nlistenPort=0\nhaListenPort=%d\nstorePathRootDir=%s",
		text, freePorts(t, 1), filepath.ToSlash(t.TempDir())))
	require.NoError(t, err)
	return c
}

func TestInsecureOpensEveryPort(t *testing.T) {
	t.Parallel()
	for _, host := range []string{"192.0.2.10", "0.0.0.0"} {
		c := parseAlone(t, "brokerIP1="+host)
		_, err := Open(t.Context(), c, "127.0.0.1:0", logger())
		require.ErrorContains(t, err, "-insecure")
		require.NoDirExists(t, c.Dir)

		c.Insecure = true
		b, err := Open(t.Context(), c, "127.0.0.1:0", logger())
		require.NoError(t, err)
		require.True(t, b.port.Addr().(*net.TCPAddr).IP.IsUnspecified())
		require.NoError(t, b.Close())
	}
}

func TestAWhiteListDoesNotOpenAPortToOtherMachines(t *testing.T) {
	t.Parallel()
	lines, path := aclSettings(t)
	c := parseAlone(t, lines)
	write := func(list string) { require.NoError(t, os.WriteFile(path, []byte(testAccounts+list), 0o600)) }
	for _, list := range []string{
		`globalWhiteRemoteAddresses: ["*"]`,
		`globalWhiteRemoteAddresses: [127.0.0.1, 192.168.0.*]`,
		`globalWhiteRemoteAddresses: [127-128.*.*.*]`,
		`  whiteRemoteAddress: 192.0.2.1`,
	} {
		write(list)
		_, err := openBroker(c, logger())
		require.ErrorContains(t, err, "because of a white list", list)
	}
	insecure, local := c, c
	insecure.Insecure = true
	local.Bind = "127.0.0.1"
	for _, c := range []config.Config{insecure, local} {
		b, err := openBroker(c, logger())
		require.NoError(t, err)
		require.NoError(t, b.Close())
	}

	write(`globalWhiteRemoteAddresses: [127.0.0.*, "::1"]`)
	b, err := openBroker(c, logger())
	require.NoError(t, err)
	require.NoError(t, b.Close()) // Its watcher has stopped, so the test can poll.
	write(`globalWhiteRemoteAddresses: ["*"]`)
	_, _ = b.security.rules.Poll() // A change counts when it is seen twice.
	_, err = b.security.rules.Poll()
	require.ErrorContains(t, err, "because of a white list")
	require.Empty(t, b.security.rules.Get().ListedBeyondLoopback())
}
