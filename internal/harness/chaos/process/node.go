package process

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
)

// Node is a node and, while it runs, its process.
type Node struct {
	ID, Dir string
	// Peer, Client and Admin are where the node listens.
	Peer, Client, Admin string
	// Log is the file with the process's output.
	Log string

	program string
	running atomic.Pointer[testproc.Process]
}

// Start starts the node's process. REQUIRES: it does not run.
func (n *Node) Start() error {
	command := exec.Command(n.program, "server", "--dir", n.Dir)
	// The peer port is on all interfaces. The program may be an older release, which has no flag for that.
	command.Env = append(os.Environ(), "LEDGERKV_INSECURE=true")
	command.SysProcAttr = childAttributes()
	r, err := testproc.Launch(command, n.Log)
	if err != nil {
		return err
	}
	n.running.Store(r)
	return nil
}

// Running reports whether the process was started and has not been ended by Kill or Stop. Any
// goroutine may call it.
func (n *Node) Running() bool { return n.running.Load() != nil }

// Died reports whether the process has exited by itself, and how. Any goroutine may call it.
func (n *Node) Died() (bool, error) {
	r := n.running.Load()
	if r == nil {
		return false, nil
	}
	select {
	case <-r.Done():
		return true, r.Wait()
	default:
		return false, nil
	}
}

// Signal sends a signal to the process.
func (n *Node) Signal(s syscall.Signal) error {
	r := n.running.Load()
	if r == nil {
		return fmt.Errorf("process: %s does not run", n.ID)
	}
	return r.Signal(s)
}

// Kill ends the process as a crash does, and waits until it is gone. It is no error when it does
// not run, or has ended by itself.
func (n *Node) Kill() error {
	err := n.end(syscall.SIGKILL)
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		return nil
	}
	return err
}

// Stop asks the process to end, and waits until it has. It is no error when it does not run.
func (n *Node) Stop() error { return n.end(syscall.SIGTERM) }

func (n *Node) end(s syscall.Signal) error {
	r := n.running.Swap(nil)
	if r == nil {
		return nil
	}
	return r.Stop(s)
}

// Logged returns the number of lines in the node's log that contain all of the texts.
func (n *Node) Logged(texts ...string) (lines int, err error) {
	log, err := os.ReadFile(n.Log)
	for line := range strings.Lines(string(log)) {
		if !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(line, text) }) {
			lines++
		}
	}
	return lines, err
}

// Tail returns the end of the node's log, up to the given number of bytes.
func (n *Node) Tail(bytes int) string {
	log, err := os.ReadFile(n.Log)
	if err != nil {
		return err.Error()
	}
	return string(log[max(0, len(log)-bytes):])
}
