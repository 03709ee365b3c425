package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
)

// asProgram makes the test binary be the program, so that what runs in processes of its own is what
// is tested, race detector included.
const asProgram = "LEDGERKV_TEST_AS_PROGRAM"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: noNames}
		runAndExit(recordedProgram())
	}
	if signal.Ignored(syscall.SIGHUP) { // Under nohup, the programs would inherit that.
		signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	}
	_ = flag.Set("test.parallel", "8") // most of them wait
	if info, _ := debug.ReadBuildInfo(); slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		_ = flag.Set("test.parallel", "4") // now they compute, and more of them only starve each other
	}
	// A command that is given no cluster must not find one that runs here for something else: some
	// would empty it if the check that is tested were missing.
	nobody, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	os.Setenv("LEDGERKV_METRICS_TOKEN", metricsToken)
	os.Setenv(connect.EndpointsVariable, nobody.Addr().String())
	os.Setenv("AWS_ENDPOINT_URL_S3", "http://"+nobody.Addr().String())
	os.Setenv("OTEL_SDK_DISABLED", "true") // nor must a node find a collector
	os.Exit(runAndCheckFlags(m))
}

// noNames keeps the program from asking the network for names: it finds those of the hosts file.
func noNames(context.Context, string, string) (net.Conn, error) {
	return nil, errors.New("there is no name server")
}

// patience bounds every wait of the tests. No test that passes waits for it to expire.
const patience = time.Minute

// eventually polls what can be observed.
func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	deadline := time.After(patience)
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for !holds() {
		select {
		case <-tick.C:
		case <-deadline:
			require.Fail(t, "it did not come about within "+patience.String(), what)
		}
	}
}

// basePorts is the number of ports that belong to a base port.
const basePorts = 39

// freeBase reserves the ports of a cluster, and returns its base port.
func freeBase(t *testing.T) int { return testproc.Ports(t, basePorts) }

func portsFree(base, count int) bool {
	for p := base; p < base+count; p++ {
		if testproc.Probe(p) != nil {
			return false
		}
	}
	return true
}

// proc is the program as a process.
type proc struct {
	cmd  *exec.Cmd
	done <-chan struct{}
	// out and errs are what it wrote to standard output and standard error.
	out, errs lockedBuffer
}

type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.String()
}

// start starts the program; it is killed at the end of the test if it still runs.
func start(t *testing.T, args ...string) *proc {
	t.Helper()
	return startCommand(t, exec.Command(os.Args[0], args...))
}

// startCommand is start for a command that executes the program.
func startCommand(t *testing.T, cmd *exec.Cmd) *proc {
	t.Helper()
	p := &proc{cmd: cmd}
	cmd.Env = append(os.Environ(), asProgram+"=1")
	cmd.Stderr = &p.errs
	if cmd.Stdout == nil {
		cmd.Stdout = &p.out
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("%v\nout:\n%s\nerr:\n%s", cmd.Args, p.out.String(), p.errs.String())
		}
	})
	p.done = testproc.Start(t, cmd).Done()
	return p
}

// startInto starts the program with its output going to w.
func startInto(t *testing.T, w *os.File, args ...string) *proc {
	t.Helper()
	cmd := exec.Command(os.Args[0], args...)
	cmd.Stdout = w
	return startCommand(t, cmd)
}

func (p *proc) ended() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// lines returns the output, without a line that is still being written.
func (p *proc) lines() (lines []string) {
	ended := p.ended()
	for line := range strings.Lines(p.out.String()) {
		if text, whole := strings.CutSuffix(line, "\n"); whole || ended {
			lines = append(lines, text)
		}
	}
	return lines
}

// line waits for a line of output that begins with prefix, and returns the rest of it.
func (p *proc) line(t *testing.T, prefix string) string {
	t.Helper()
	rest := ""
	eventually(t, "a line that begins with "+prefix, func() bool {
		ended := p.ended()
		for _, l := range p.lines() {
			if r, ok := strings.CutPrefix(l, prefix); ok {
				rest = r
				return true
			}
		}
		if ended {
			require.Fail(t, "the program has ended", "waiting for %q; %v\n%s", prefix, p.lines(), p.errs.String())
		}
		return false
	})
	return rest
}

// logged waits for a text on standard error, where the log comes later than the output.
func (p *proc) logged(t *testing.T, text string) {
	t.Helper()
	eventually(t, "the log has "+text, func() bool { return strings.Contains(p.errs.String(), text) })
}

// end waits for the process to exit and returns its status, or -1 if a signal ended it.
func (p *proc) end(t *testing.T) int {
	t.Helper()
	select {
	case <-p.done:
	case <-time.After(patience):
		require.Fail(t, "the program does not end")
	}
	return p.cmd.ProcessState.ExitCode()
}

func (p *proc) signal(t *testing.T, s os.Signal) {
	t.Helper()
	require.NoError(t, p.cmd.Process.Signal(s))
}

// alive reports whether a process exists that is more than a zombie.
func alive(pid int) bool {
	if syscall.Kill(pid, 0) != nil {
		return false
	}
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return err != nil && !errors.Is(err, os.ErrNotExist)
	}
	_, state, _ := strings.Cut(string(stat), ") ")
	return !strings.HasPrefix(state, "Z")
}

// result is what a command line came to, run in this process.
type result struct {
	status   int
	out, err string
}

// runIn carries out a command line with standard input.
func runIn(in string, args ...string) result {
	var out, errs bytes.Buffer
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	status := recordedProgram().Run(ctx, args, cli.Streams{In: strings.NewReader(in), Out: &out, Err: &errs})
	return result{status, out.String(), errs.String()}
}

func run(args ...string) result { return runIn("", args...) }

// session is a cluster to talk to.
type session struct {
	t         *testing.T
	endpoints string
	flags     []string // for every command
}

func newSession(t *testing.T, base, nodes int) session {
	var all []string
	for i := 1; i <= nodes; i++ {
		all = append(all, fmt.Sprintf("127.0.0.1:%d", base+10*i+1))
	}
	return session{t: t, endpoints: strings.Join(all, ",")}
}

// run carries out a command line against the cluster.
func (s session) run(args ...string) result { return s.runIn("", args...) }

func (s session) runIn(in string, args ...string) result {
	verb := 1
	nouns := []string{"auth", "log", "lease", "member", "user", "role", "token", "quota", "stream", "group", "table"}
	if slices.Contains(nouns, args[0]) || len(args) > 1 && args[1] == "raise" {
		verb = 2
	}
	return runIn(in, slices.Insert(slices.Clone(args), verb,
		append([]string{"--endpoints", s.endpoints, "--timeout", patience.String()}, s.flags...)...)...)
}

// good runs a command line that must succeed, and returns its output.
func (s session) good(args ...string) string {
	s.t.Helper()
	r := s.run(args...)
	require.Zero(s.t, r.status, "%v: %s", args, r.err)
	return r.out
}
