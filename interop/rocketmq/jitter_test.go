//go:build jitter && linux

package clients

import (
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
	"github.com/ledgerkv/ledgerkv/interop/rocketmq/internal/wire"
)

// TestJitter pauses and kills the master of three brokers, ours and RocketMQ's, while the Java client sends. It logs
// what each fault costs. Times depend on the machine, so it only requires that sends recover.
func TestJitter(t *testing.T) {
	_, err := classes() // Maven needs the network.
	require.NoError(t, err)
	if os.Getenv("BROKER_ISOLATED") == "" { // DLedger listens on all interfaces, so leave it only loopback.
		_, subtest, _ := strings.Cut(flag.Lookup("test.run").Value.String(), "/")
		isolated := exec.Command("unshare", "--map-root-user", "--net", "sh", "-c", `ip link set lo up && exec "$@"`,
			"sh", os.Args[0], "-test.v", "-test.run=^TestJitter$/"+subtest, "-test.timeout=20m")
		isolated.Env = append(os.Environ(), "BROKER_ISOLATED=1")
		isolated.Stdout, isolated.Stderr = os.Stdout, os.Stderr
		require.NoError(t, isolated.Run())
		return
	}
	t.Run("LedgerKV", func(t *testing.T) {
		*polling = true // This removes masterAddress. Steady keeps the client's default interval.
		measureFaults(t, startCluster(t, "n0.conf", "n1.conf", "n2.conf"))
	})
	t.Run("RocketMQ", func(t *testing.T) { measureFaults(t, startDLedger(t)) })
}

// startDLedger starts RocketMQ's name server and three brokers on DLedger, each in its own JVM.
func startDLedger(t *testing.T) *cluster {
	c := &cluster{t: t, names: testproc.Address(t)}
	start := func(class, address, settings string) *process {
		home := t.TempDir()
		_, port, _ := net.SplitHostPort(address)
		file := filepath.Join(home, "conf")
		require.NoError(t, os.WriteFile(file, []byte("listenPort="+port+"\n"+settings), 0o600))
		p := &process{program: "java", log: filepath.Join(home, "log"), address: address, args: javaArgs(t, home,
			"--add-opens=java.base/java.nio=ALL-UNNAMED", "--add-opens=java.base/sun.nio.ch=ALL-UNNAMED",
			"--add-opens=java.base/jdk.internal.ref=ALL-UNNAMED", "-Dtls.server.mode=disabled", class, "-c", file)}
		p.start(t)
		t.Cleanup(func() {
			if t.Failed() {
				t.Log(p.said(t))
			}
			p.stop(syscall.SIGKILL)
		})
		return p
	}
	await := func(p *process) {
		require.Eventually(t, func() bool { return strings.Contains(p.said(t), "boot success") },
			3*waitTime, 100*time.Millisecond)
	}
	await(start("org.apache.rocketmq.namesrv.NamesrvStartup", c.names, "bindAddress=127.0.0.1"))
	peers := fmt.Sprintf("n0-%s;n1-%s;n2-%s", testproc.Address(t), testproc.Address(t), testproc.Address(t))
	for i := range 3 {
		store := t.TempDir()
		c.brokers = append(c.brokers, start("org.apache.rocketmq.broker.BrokerStartup", reserveBroker(t), fmt.Sprintf(
			"namesrvAddr=%s\nenableDLegerCommitLog=true\ndLegerGroup=a\ndLegerPeers=%s\ndLegerSelfId=n%d\n"+
				"storePathRootDir=%s\nstorePathCommitLog=%[4]s/commitlog", c.names, peers, i, store)+smallBroker))
	}
	for _, b := range c.brokers {
		await(b)
	}
	return c
}

var masterInRoute = regexp.MustCompile(`[{,]"?0"?:"([^"]+)"`)

func measureFaults(t *testing.T, c *cluster) {
	names := newProbe(t, c.names, c.names)
	master := func() string {
		if found := masterInRoute.FindSubmatch(names.call(wire.Command{Code: 106}).Body); found != nil {
			return string(found[1])
		}
		return ""
	}
	require.Eventually(t, func() bool { return master() != "" }, waitTime, 50*time.Millisecond)
	for _, b := range c.brokers { // RocketMQ does not replicate topics at once. Our slaves refuse the request.
		newProbe(t, c.names, b.address).call(wire.Command{Code: 17}.With("topic", "orders", "defaultTopic", "TBW102",
			"readQueueNums", "4", "writeQueueNums", "4", "perm", "6", "topicFilterType", "SINGLE_TAG", "order", "false"))
	}
	j := c.startJVM()
	streak := func() int {
		n, err := strconv.Atoi(j.call("Steady.streak"))
		require.NoError(t, err)
		return n
	}
	// await calls each until n sends in a row have succeeded.
	await := func(n int, each func()) {
		for deadline := time.Now().Add(waitTime); streak() < n; time.Sleep(50 * time.Millisecond) {
			require.True(t, time.Now().Before(deadline), "sends do not recover")
			each()
		}
	}
	j.call("Steady.start") // to load classes
	await(60, func() {})
	j.call("Steady.stop")

	const kill = 0
	for _, pause := range []time.Duration{2500 * time.Millisecond, 10 * time.Second, kill} {
		j.call("Steady.start")
		await(40, func() {})
		names = newProbe(t, c.names, c.names) // A name server closes idle connections.
		current, changes, replaced := master(), 0, time.Duration(0)
		i := slices.IndexFunc(c.brokers, func(b *process) bool { return b.address == current })
		require.NotEqual(t, -1, i, "the master is %q", current)
		j.call("Steady.reset")
		began := time.Now()
		watch := func() {
			if now := master(); now != "" && now != current {
				current, replaced = now, time.Since(began)
				changes++
			}
		}
		fault := fmt.Sprint("a pause of ", pause)
		if pause == kill {
			fault = "a kill"
			c.brokers[i].stop(syscall.SIGKILL)
		} else {
			c.brokers[i].signal(syscall.SIGSTOP)
			for ; time.Since(began) < pause; time.Sleep(50 * time.Millisecond) {
				watch()
			}
			c.brokers[i].signal(syscall.SIGCONT)
		}
		await(160, watch) // Up to 60 of these have waited through the fault, so the rest take at least 5 s.
		var succeeded, failed, gap int
		_, err := fmt.Sscan(j.call("Steady.stop"), &succeeded, &failed, &gap)
		require.NoError(t, err)
		t.Logf("%s: %d master changes (the last after %s), longest gap %d ms, %d of %d sends failed",
			fault, changes, replaced.Round(10*time.Millisecond), gap, failed, succeeded+failed)
	}
}
