package clients

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
)

// program is the broker, built once for all tests.
var program = os.Getenv("BROKER_PROGRAM")

// TestMain builds the broker, and runs the tests in a second process with a home of its own:
// official clients keep offsets and logs there, and look for it before anything else.
func TestMain(m *testing.M) {
	if program != "" {
		os.Exit(m.Run())
	}
	if err := runTests(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func runTests() error {
	dir, err := os.MkdirTemp("", "broker-clients-*")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	program, err = testproc.Broker.Build(context.Background(), dir)
	if err != nil {
		return err
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		cache = dir
	}
	tests := exec.Command(os.Args[0], os.Args[1:]...)
	tests.Env = append(os.Environ(), "HOME="+dir, "BROKER_PROGRAM="+program,
		"BROKER_MAVEN="+filepath.Join(os.Getenv("HOME"), ".m2", "repository"),
		"BROKER_CACHE="+filepath.Join(cache, "ledgerkv-rocketmq"))
	tests.Stdout, tests.Stderr = os.Stdout, os.Stderr
	return tests.Run()
}

// process is a name server or a broker.
type process struct {
	program string
	args    []string
	log     string
	// address is a broker's listenPort on loopback.
	address string

	mu      sync.Mutex
	running *testproc.Process // nil: stopped
	// began is how long the log was when the process was started.
	began int64
}

func (p *process) start(t *testing.T) {
	t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	if log, err := os.Stat(p.log); err == nil {
		p.began = log.Size()
	}
	running, err := testproc.Launch(exec.Command(p.program, p.args...), p.log)
	require.NoError(t, err)
	p.running = running
}

// stop ends the process with a signal and waits for it.
func (p *process) stop(signal os.Signal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.running != nil {
		_ = p.running.Stop(signal)
		p.running = nil
	}
}

// signal sends a signal to the process, if it runs.
func (p *process) signal(s os.Signal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.running != nil {
		_ = p.running.Signal(s)
	}
}

// said returns what the process has logged since it was started, or "" if it is not running.
func (p *process) said(t *testing.T) string {
	t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.running == nil {
		return ""
	}
	text, err := os.ReadFile(p.log)
	require.NoError(t, err)
	return string(text[p.began:])
}

// cluster is a name server and brokers, each a process.
type cluster struct {
	t       *testing.T
	names   string
	brokers []*process
	// extra are lines that startBrokers adds to each configuration file.
	extra []string
}

// ports are what a configuration file has besides that of the name server.
var ports = regexp.MustCompile(`(127\.0\.0\.1:|listenPort=)([34]0\d{3}|1[01]\d{3})`)

var listenPort = regexp.MustCompile(`listenPort=(\d+)`)

// startCluster starts a name server and a broker for each file in examples/broker/conf. Their
// ports and paths are replaced by free ones.
func startCluster(t *testing.T, files ...string) *cluster {
	t.Helper()
	return startClusterWith(t, nil, files...)
}

// startSingle starts a name server and one master, broker-a of DefaultCluster, with extra lines in
// its configuration.
func startSingle(t *testing.T, extra ...string) *cluster {
	t.Helper()
	return startClusterWith(t, extra, "broker-a.conf")
}

// startClusterWith is startCluster with extra lines in each broker's configuration.
func startClusterWith(t *testing.T, extra []string, files ...string) *cluster {
	t.Helper()
	c := &cluster{t: t, names: testproc.Address(t), extra: extra}
	names := &process{program: program, args: []string{"namesrv", "-listen", c.names}, log: filepath.Join(t.TempDir(), "log")}
	names.start(t)
	t.Cleanup(func() { names.stop(syscall.SIGTERM) })
	c.startBrokers(files...)
	return c
}

// startBrokers starts the brokers of a cluster and waits for a master.
func (c *cluster) startBrokers(files ...string) {
	t, dir, replaced := c.t, c.t.TempDir(), map[string]string{}
	t.Helper()
	for _, file := range files {
		text, err := os.ReadFile(filepath.Join("..", "..", "examples", "broker", "conf", file))
		require.NoError(t, err)
		changed := ports.ReplaceAllStringFunc(string(text), func(found string) string {
			parts := ports.FindStringSubmatch(found)
			if replaced[parts[2]] == "" {
				_, replaced[parts[2]], _ = net.SplitHostPort(reserveBroker(t))
			}
			return parts[1] + replaced[parts[2]]
		})
		changed = strings.NewReplacer("127.0.0.1:9876", c.names, "/tmp/rmqstore", dir).Replace(changed)
		changed += "\ncleanFileForciblyEnable=false\n" // the disk of this machine may be rather full
		changed += strings.Join(c.extra, "\n") + "\n"
		if *polling {
			changed = strings.ReplaceAll(changed, "masterAddress", "#")
		}
		path := filepath.Join(dir, file)
		require.NoError(t, os.WriteFile(path, []byte(changed), 0o600))
		b := &process{program: program, args: []string{"-c", path}, log: path + ".log"}
		b.address = "127.0.0.1:" + listenPort.FindStringSubmatch(changed)[1]
		b.start(t)
		c.brokers = append(c.brokers, b)
		t.Cleanup(func() {
			b.stop(syscall.SIGKILL)
			if t.Failed() {
				log, _ := os.ReadFile(b.log)
				t.Logf("%s:\n%s", file, log)
			}
		})
	}
	c.master()
}

var roles = regexp.MustCompile(`this broker is (master|no longer master)`)

// master waits until there is a master, and returns it.
func (c *cluster) master() (master *process) {
	c.t.Helper()
	require.Eventually(c.t, func() bool {
		for _, b := range c.brokers {
			if said := roles.FindAllStringSubmatch(b.said(c.t), -1); said != nil && said[len(said)-1][1] == "master" {
				master = b
				return true
			}
		}
		return false
	}, waitTime, 20*time.Millisecond)
	return master
}

// endMaster ends the master, once all brokers are there, and has it come back a little later.
func (c *cluster) endMaster(signal os.Signal) {
	c.t.Helper()
	require.Eventually(c.t, func() bool {
		for _, b := range c.brokers {
			if !strings.Contains(b.said(c.t), "the broker is open") {
				return false
			}
		}
		return true
	}, waitTime, 20*time.Millisecond)
	master := c.master()
	master.stop(signal)
	var restart sync.WaitGroup
	restart.Go(func() {
		time.Sleep(time.Second)
		master.start(c.t)
	})
	c.t.Cleanup(restart.Wait)
}

// reserveBroker reserves an address for a broker. A broker also takes the VIP port, two below its
// own, and the next one for replication.
func reserveBroker(t *testing.T) string {
	t.Helper()
	const below, above = 2, 1
	return testproc.Loopback(testproc.Ports(t, below+1+above) + below)
}
