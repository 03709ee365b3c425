package load

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
)

// nodeVariable is the environment variable that makes a process a node of the named system.
const nodeVariable = "LEDGERKV_BENCH_NODE"

// NodeServer is a System whose nodes can run in separate processes (ThreeProcesses,
// ThreeProcessesRemote). Spawn re-executes this program for each node, and the child calls
// OpenNode.
type NodeServer interface {
	// OpenNode opens the node that spec, a line of text, describes. It blocks until the node has
	// started as far as it can without its peers.
	OpenNode(ctx context.Context, spec string) (Node, error)
}

// Node is a node in a child process, as the child sees it. Its methods are called from one goroutine.
type Node interface {
	// Ask handles a request that the parent has sent with Process.Ask. The question and the answer
	// are one line each.
	Ask(question string) (answer string)
	// Close closes the node cleanly.
	Close() error
}

// Process is a node's process, as its parent sees it. It is safe for concurrent use.
type Process struct {
	cmd   *exec.Cmd
	ended chan struct{} // closed when the process has been waited for
	lines chan string   // its output; closed when it exits

	mu    sync.Mutex // one question at a time
	asked uint64     // numbers the questions, so that a late answer to an abandoned one is recognized
	stdin io.WriteCloser
	close sync.Once
}

// Again returns a command that re-executes this program with the same arguments, and with an
// environment variable that tells the child its role. On Linux, the child exits when this process
// does, and receives no signals from the terminal.
func Again(variable, value string) (*exec.Cmd, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("load: to start this program again: %w", err)
	}
	cmd := exec.Command(program, os.Args[1:]...)
	cmd.Env = append(os.Environ(), variable+"="+value)
	cmd.SysProcAttr = childAttributes()
	return cmd, nil
}

// Spawn re-executes this program as a node of a system, and blocks until the node is open, the
// process exits or ctx is done. The child exits when this process does, for whatever reason.
func Spawn(ctx context.Context, system, spec string) (*Process, error) {
	cmd, err := Again(nodeVariable, system)
	if err != nil {
		return nil, err
	}
	cmd.Stderr = os.Stderr
	stdin, err1 := cmd.StdinPipe()
	stdout, err2 := cmd.StdoutPipe()
	if err := errors.Join(err1, err2); err != nil {
		return nil, fmt.Errorf("load: to start a node's process: %w", err)
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("load: to start a node's process: %w", err)
	}
	p := &Process{cmd: cmd, stdin: stdin, ended: make(chan struct{}), lines: make(chan string, 64)}
	go p.watch(stdout)
	if _, err := p.Ask(ctx, spec); err != nil {
		p.Kill()
		return nil, fmt.Errorf("load: a node's process did not become ready: %w", err)
	}
	return p, nil
}

// watch forwards the node's output, and waits for it to exit.
func (p *Process) watch(stdout io.Reader) {
	for lines := bufio.NewScanner(stdout); lines.Scan(); {
		select {
		case p.lines <- lines.Text():
		default: // no question is pending, or it was abandoned
		}
	}
	close(p.lines)
	_ = p.cmd.Wait()
	close(p.ended)
}

// PID returns the process ID.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Ask sends the node a one-line question, and blocks until it answers, the process exits or ctx is
// done.
func (p *Process) Ask(ctx context.Context, question string) (string, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.asked++
	if _, err := fmt.Fprintf(p.stdin, "%d %s\n", p.asked, question); err != nil {
		return "", fmt.Errorf("load: the process of a node is gone: %w", err)
	}
	for {
		select {
		case line, ok := <-p.lines:
			if !ok {
				return "", errors.New("load: the process of a node has ended; what it has printed says why")
			}
			if answer, ok := strings.CutPrefix(line, fmt.Sprintf("%d ", p.asked)); ok {
				return answer, nil
			}
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
}

// Stop asks the node to close and waits until the process has ended, or ctx is done.
func (p *Process) Stop(ctx context.Context) error {
	p.close.Do(func() { _ = p.stdin.Close() })
	select {
	case <-p.ended:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Kill kills the process and waits for it.
func (p *Process) Kill() {
	_ = p.cmd.Process.Kill()
	<-p.ended
	p.close.Do(func() { _ = p.stdin.Close() })
}

// ServeSpawned reports whether Spawn started this process. If so, it first runs the node until the
// parent exits or closes it. A benchmark program must call it before anything else.
func ServeSpawned(systems []System) (spawned bool, err error) {
	name := os.Getenv(nodeVariable)
	if name == "" {
		return false, nil
	}
	for _, s := range systems {
		if server, ok := s.(NodeServer); ok && s.Info().Name == name {
			return true, serveNode(server, os.Stdin, os.Stdout)
		}
	}
	return true, fmt.Errorf("load: asked to be a node of the system %q, "+
		"which this program does not have or which has no processes of its own", name)
}

// serveNode opens the node that the first line of in describes, and then answers each further line
// with a line, until EOF. Questions and answers begin with the question's number.
func serveNode(server NodeServer, in io.Reader, out io.Writer) error {
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, 1<<20)
	if !lines.Scan() {
		return errors.Join(errors.New("load: expected a line that says what node to be"), lines.Err())
	}
	number, spec, _ := strings.Cut(lines.Text(), " ")
	node, err := server.OpenNode(context.Background(), spec)
	if err != nil {
		return err
	}
	for answer := "ready"; ; {
		if _, err := fmt.Fprintf(out, "%s %s\n", number, answer); err != nil || !lines.Scan() {
			return node.Close()
		}
		var question string
		number, question, _ = strings.Cut(lines.Text(), " ")
		answer = node.Ask(question)
	}
}
