package serve

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
)

// LogName is the log file, in the node's directory, of a node that dev has started.
const LogName = "server.log"

// child is a node of the dev cluster, and its process. That is the process that dev has started or,
// after it has exited, one that was started outside of dev.
type child struct {
	dir    string
	config config.Config

	cmd   *exec.Cmd
	log   *os.File
	stdin io.WriteCloser
	// line receives the line that the node prints when it has opened.
	line chan string
	// done is closed when the process has exited; err is the result.
	done chan struct{}
	err  error
	// running is true while dev's own process for the node runs. externalPID is the ID of a process
	// started outside of dev, or 0. Both are owned by the goroutine that runs cluster.watch.
	running     bool
	externalPID int
}

// exit reports that a child has exited.
type exit struct {
	node *child
	err  error
}

// reason describes how the process exited.
func (e exit) reason() string {
	if e.err == nil {
		return "exit status 0"
	}
	return e.err.Error()
}

func newChild(dir string, c config.Config) *child { return &child{dir: dir, config: c} }

// startOnLockedThread starts a process from a thread that never exits. On Linux, childAttributes
// makes the kernel kill a child when the thread that started it exits.
func startOnLockedThread(cmd *exec.Cmd) error {
	started := make(chan error, 1)
	lockedThread() <- func() { started <- cmd.Start() }
	return <-started
}

// lockedThread returns the work queue of a goroutine that is locked to its thread and never exits.
var lockedThread = sync.OnceValue(func() chan<- func() {
	work := make(chan func())
	go func() {
		runtime.LockOSThread()
		for f := range work {
			f()
		}
	}()
	return work
})

// start starts the node's process. Its exit is reported on exits.
func (n *child) start(exits chan<- exit) error {
	program, err := os.Executable()
	if err != nil {
		return fmt.Errorf("finding this program: %w", err)
	}
	if n.log, err = os.OpenFile(filepath.Join(n.dir, LogName), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644); err != nil {
		return err
	}
	n.cmd = exec.Command(program, "server", "--dir", n.dir, "--until-stdin-closes")
	// A secret in the environment is another cluster's, and would lock out dev's own client.
	n.cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool {
		name, _, _ := strings.Cut(v, "=")
		return name == config.SecretVariable || name == config.SecretFileVariable
	})
	n.cmd.Stderr = n.log
	n.cmd.SysProcAttr = childAttributes()
	out, err := n.cmd.StdoutPipe()
	if err == nil {
		n.stdin, err = n.cmd.StdinPipe()
	}
	if err == nil {
		err = startOnLockedThread(n.cmd)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("starting %s: %w", n.config.ID, err), n.log.Close())
	}
	n.running, n.line, n.done = true, make(chan string, 1), make(chan struct{})
	go func() {
		r := bufio.NewReader(out)
		line, _ := r.ReadString('\n') // no line means that the process has exited, which is reported
		n.line <- strings.TrimSuffix(line, "\n")
		_, _ = io.Copy(io.Discard, r)
		n.err = n.cmd.Wait()
		n.log.Close()
		close(n.done)
		exits <- exit{n, n.err}
	}()
	return nil
}

// openWait is how long a node may take to open its directory: it may have much to recover.
const openWait = time.Minute

// opened blocks until the node has opened, and returns the line that it printed.
func (n *child) opened(ctx context.Context) (string, error) {
	timer := time.NewTimer(openWait)
	defer timer.Stop()
	select {
	case line := <-n.line:
		if line != "" {
			return line, nil
		}
		<-n.done
		return "", n.failure(n.err)
	case <-timer.C:
		return "", fmt.Errorf("%s has not opened within %v; its log is %s", n.config.ID, openWait, n.log.Name())
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// failure returns the error for a node that exited prematurely, with the last lines of its log.
func (n *child) failure(err error) error {
	if err == nil {
		err = errors.New("exit status 0")
	}
	return fmt.Errorf("%s has ended: %w\n%s", n.config.ID, err, lastLines(filepath.Join(n.dir, LogName), 5))
}

// lastLines returns the last lines of a file, indented.
func lastLines(name string, count int) string {
	data, err := os.ReadFile(name)
	if err != nil {
		return "  " + err.Error()
	}
	lines := strings.Split(strings.TrimRight(string(bytes.ToValidUTF8(data, []byte("?"))), "\n"), "\n")
	return "  " + strings.Join(lines[max(0, len(lines)-count):], "\n  ")
}

func (n *child) stop() {
	if n.running {
		_ = n.stdin.Close() // it may have ended already
	}
}

// kill kills the process and waits for it.
func (n *child) kill() {
	_ = n.cmd.Process.Kill() // it may have ended already
	<-n.done
}

// restartLine returns the command that starts the node again.
func (n *child) restartLine() string {
	return fmt.Sprintf("%s server --dir %s", output.ProgramName(), output.ShellQuoted(n.dir))
}
