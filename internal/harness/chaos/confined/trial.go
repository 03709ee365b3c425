package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
	"github.com/ledgerkv/ledgerkv/kv"
)

// exitRefused is the exit status of a child whose call was refused.
const exitRefused = 75

var errRefused = errors.New("it was refused")

// trial is one run of an operation.
type trial struct {
	operation
	engine    kv.EngineKind
	dir       string
	ctx       context.Context
	abort     context.CancelFunc
	processes []*process
}

// process is a process in a cgroup of its own.
type process struct {
	*testproc.Process
	role string
	// ended is closed once the other fields are final.
	ended  chan struct{}
	peak   int64
	killed bool
	err    error
}

func (t *trial) run() error {
	t.ctx, t.abort = context.WithTimeout(context.Background(), *timeout)
	defer t.abort()
	if err := t.prepare(); err != nil {
		return err
	}
	drive := t.drive
	if drive == nil {
		drive = (*trial).callLibrary
	}
	err := drive(t)
	if errors.Is(t.ctx.Err(), context.DeadlineExceeded) {
		err = errors.New("it took too long")
	}
	for _, p := range slices.Backward(t.processes) {
		_ = p.stop() // drive has checked the results that matter.
		if p.killed {
			err = fmt.Errorf("the %s was killed for lack of memory", p.role)
		}
	}
	return err
}

func (t *trial) logFile() string { return t.dir + ".log" }

// prepare makes the trial's directory.
func (t *trial) prepare() error {
	err := errors.Join(os.RemoveAll(t.logFile()), os.RemoveAll(t.dir), os.MkdirAll(t.dir, 0o700))
	if err != nil || t.from == "" {
		return err
	}
	from, to := filepath.Join(t.dir, "..", t.from, dataDir), filepath.Join(t.dir, dataDir)
	if t.readOnly {
		return os.Symlink(from, to)
	}
	return exec.CommandContext(t.ctx, "cp", "-a", from, to).Run()
}

// start starts a command in a new cgroup. Its standard output is discarded.
func (t *trial) start(role, goLimit string, command ...string) (*process, error) {
	g, err := newCgroup()
	if err != nil {
		return nil, err
	}
	args := append([]string{"-c", `echo $$ >"$0" && exec "$@"`, g.file("cgroup.procs")}, command...)
	cmd := exec.CommandContext(t.ctx, "sh", args...)
	cmd.Dir = t.dir
	cmd.Stdout = io.Discard
	cmd.Env = append(os.Environ(), "GOGC=", "GOMEMLIMIT="+goLimit, "TMPDIR="+t.dir, "LEDGERKV_ENDPOINTS="+clientAddress(1))
	launched, err := testproc.Launch(cmd, t.logFile())
	if err != nil {
		return nil, errors.Join(err, g.remove())
	}
	p := &process{Process: launched, role: role, ended: make(chan struct{})}
	t.processes = append(t.processes, p)
	go p.watch(g, t.abort)
	return p, nil
}

// watch samples the memory until the process ends, and calls abort if it was killed.
func (p *process) watch(g cgroup, abort func()) {
	defer close(p.ended)
	for tick := time.Tick(5 * time.Millisecond); ; {
		select {
		case <-tick:
			p.peak = max(p.peak, g.counter("memory.stat", "rss"))
		case <-p.Done():
			p.killed = g.counter("memory.oom_control", "oom_kill") > 0
			p.err = cmp.Or(p.Wait(), g.remove())
			if p.killed {
				abort()
			}
			return
		}
	}
}

func (p *process) result() error {
	<-p.ended
	if p.Cmd.ProcessState.ExitCode() == exitRefused {
		return errRefused
	}
	return p.err
}

func (p *process) stop() error {
	_ = p.Signal(syscall.SIGTERM) // It may have ended.
	return p.result()
}

// callLibrary makes the operation's calls in a child.
func (t *trial) callLibrary() error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	p, err := t.start("program", "96MiB", self,
		"-child", t.name, "-engine", string(t.engine), "-mib", fmt.Sprint(*dataMiB))
	if err != nil {
		return err
	}
	return p.result()
}

// peaks lists the highest peak of each role. REQUIRES: run has returned.
func (t *trial) peaks() string {
	highest := map[string]int64{}
	for _, p := range t.processes {
		highest[p.role] = max(highest[p.role], p.peak)
	}
	var parts []string
	for _, role := range slices.Sorted(maps.Keys(highest)) {
		parts = append(parts, fmt.Sprintf("%s %d MiB", role, highest[role]>>20))
	}
	return strings.Join(parts, ", ")
}
