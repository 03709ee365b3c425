package clients

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
)

// java runs a class and passes each line of its output to read.
func java(t *testing.T, read func(line string), args ...string) {
	t.Helper()
	program := exec.Command("java", javaArgs(t, t.TempDir(), args...)...)
	program.Stderr = os.Stderr
	output, err := program.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, program.Start())
	timer := time.AfterFunc(10*time.Minute, func() { _ = program.Process.Kill() })
	defer timer.Stop()
	for lines := bufio.NewScanner(output); lines.Scan(); {
		read(lines.Text())
	}
	require.NoError(t, program.Wait())
}

func TestJava(t *testing.T) {
	c := startCluster(t, "n0.conf", "n1.conf", "n2.conf")
	var lines []string
	java(t, func(line string) { lines = append(lines, line) }, "Orders", c.names, "features")
	require.Equal(t, []string{
		"pulled [async, batch 1, batch 2, keyed, one-way, sync]",
		"by key keyed",
		"by id keyed",
		"in order [0, 1, 2, 3, 4, 5, 5, 6, 7, 8, 9]",
		"refused: illegal request: TIMER_DELAY_SEC=259201 is later than timerMaxDelaySec=259200 allows",
	}, lines)
}

// TestJavaWhileMastersDie is TestGoWhileMastersDie with the official Java client.
func TestJavaWhileMastersDie(t *testing.T) {
	c := startCluster(t, "n0.conf", "n1.conf", "n2.conf")
	kills := 0
	java(t, func(line string) {
		sent := 0
		if n, _ := fmt.Sscanf(line, "sent %d", &sent); n != 1 {
			t.Log(line)
			require.Contains(t, line, fmt.Sprintf("%d messages sent, %d different ones received", *number, *number))
			return
		}
		if sent >= (kills+1)**number/4 && kills < 3 {
			kills++
			c.endMaster(end())
			t.Logf("after %d messages the master was killed", sent)
		}
	}, fmt.Sprint("-Dpolling=", *polling), "Orders", c.names, fmt.Sprint(*number))
	require.Equal(t, 3, kills)
}

// TestDLedgerClient: DLedger's own client finds the leader, appends and reads.
func TestDLedgerClient(t *testing.T) {
	c := startCluster(t, "n0.conf", "n1.conf", "n2.conf")
	var peers []string
	for i, b := range c.brokers {
		file, err := os.ReadFile(b.args[1])
		require.NoError(t, err)
		peers = append(peers, fmt.Sprintf("n%d-127.0.0.1:%s",
			i, regexp.MustCompile(`listenPort=(\d+)`).FindStringSubmatch(string(file))[1]))
	}
	var lines []string
	java(t, func(line string) { lines = append(lines, line) }, "Entries", "RaftNode00", strings.Join(peers, ";"))
	require.Equal(t, []string{"200 200 entry 0 true", "200 200 entry 1 true", "200 200 entry 2 true"}, lines)
}

// TestOfficialNameServer: brokers register at RocketMQ's own name server, and the next master, too.
func TestOfficialNameServer(t *testing.T) {
	c, home := &cluster{t: t, names: testproc.Address(t)}, t.TempDir()
	_, port, _ := strings.Cut(c.names, ":")
	require.NoError(t, os.WriteFile(filepath.Join(home, "conf"), []byte("bindAddress=127.0.0.1\nlistenPort="+port), 0o600))
	names := &process{program: "java", log: filepath.Join(home, "log"),
		args: javaArgs(t, home, "org.apache.rocketmq.namesrv.NamesrvStartup", "-c", filepath.Join(home, "conf"))}
	names.start(t)
	t.Cleanup(func() { names.stop(syscall.SIGKILL) })
	require.Eventually(t, func() bool { return strings.Contains(names.said(t), "boot success") }, 3*waitTime, 100*time.Millisecond)
	c.startBrokers("n0.conf", "n1.conf", "n2.conf")
	p := c.producer(t)
	send := func(body string) {
		require.Eventually(t, func() bool {
			_, err := p.SendSync(t.Context(), primitive.NewMessage("orders", []byte(body)))
			return err == nil
		}, waitTime, 100*time.Millisecond)
	}
	send("before")
	c.master().stop(syscall.SIGKILL)
	send("after")
	var r received
	c.consume(t, "billing", "orders", r.succeed)
	r.await(t, 2)
}
