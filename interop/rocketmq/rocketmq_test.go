package clients

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
)

// smallBroker makes RocketMQ's broker start quickly, with small files, and keeps it from refusing
// requests on a busy machine.
const smallBroker = `
brokerClusterName=DefaultCluster
brokerName=broker-a
brokerIP1=127.0.0.1
brokerIP2=127.0.0.1
bindAddress=127.0.0.1
mappedFileSizeCommitLog=33554432
mappedFileSizeConsumeQueue=200000
mappedFileSizeTimerLog=1048576
maxHashSlotNum=1000
maxIndexNum=100000
cleanFileForciblyEnable=false
brokerFastFailureEnable=false
osPageCacheBusyTimeOutMills=120000
registerBrokerTimeoutMills=120000
`

// startRocketMQ starts RocketMQ's own name server and one master, broker-a of DefaultCluster, in
// one JVM. They listen only on loopback. The extra lines are added to the broker's configuration.
// The broker is not among the cluster's brokers, so startBrokers can add ours beside it.
func startRocketMQ(t *testing.T, extra ...string) (c *cluster, brokerAddress string) {
	t.Helper()
	c, brokerAddress = &cluster{t: t, names: testproc.Address(t)}, reserveBroker(t)
	home := t.TempDir()
	write := func(name, address, text string) string {
		_, port, _ := net.SplitHostPort(address)
		path := filepath.Join(home, name)
		require.NoError(t, os.WriteFile(path, fmt.Appendf(nil, "listenPort=%s\n%s\n", port, text), 0o600))
		return path
	}
	names := write("namesrv.conf", c.names, "bindAddress=127.0.0.1")
	broker := write("broker.conf", brokerAddress, "namesrvAddr="+c.names+smallBroker+strings.Join(extra, "\n"))
	cmd := exec.Command("java", javaArgs(t, home, "-Dtls.server.mode=disabled", "RocketMQ", names, broker)...)
	_, err := cmd.StdinPipe() // the JVM ends when this is closed
	require.NoError(t, err)
	server := testproc.Start(t, cmd)
	require.Eventually(t, func() bool { return strings.Contains(server.Output(), "] boot success") },
		waitTime, 50*time.Millisecond)
	return c, brokerAddress
}
