package testproc

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"
)

// Process is a started command. Its methods are safe for concurrent use.
type Process struct {
	// Cmd is the command. Its ProcessState is set once Done is closed.
	Cmd *exec.Cmd

	log  string
	done chan struct{}
	err  error
}

// Launch starts cmd. Its standard output and error, where cmd leaves them nil, are appended to the
// file log. The caller must end the process. On Linux, it is also killed when this process ends.
func Launch(cmd *exec.Cmd, log string) (*Process, error) {
	output, err := os.OpenFile(log, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	defer output.Close()
	if cmd.Stdout == nil {
		cmd.Stdout = output
	}
	if cmd.Stderr == nil {
		cmd.Stderr = output
	}
	endWithParent(cmd)
	p := &Process{Cmd: cmd, log: log, done: make(chan struct{})}
	started := make(chan error)
	go func() {
		// The kernel kills the child when the thread that started it ends, so no other goroutine may end this one.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		started <- err
		if err == nil {
			p.err = cmd.Wait()
			close(p.done)
		}
	}()
	if err := <-started; err != nil {
		return nil, err
	}
	return p, nil
}

// Start launches cmd with a new log, and kills it when the test ends. If the test has failed, the end
// of the log is shown.
func Start(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	p, err := Launch(cmd, filepath.Join(t.TempDir(), "output"))
	if err != nil {
		t.Fatalf("testproc: starting %v: %v", cmd.Args, err)
	}
	t.Cleanup(func() {
		p.Kill()
		if !t.Failed() {
			return
		}
		const shownBytes = 8 << 10
		if output := p.Output(); output != "" {
			t.Logf("the output of %v ends with:\n%s", cmd.Args, output[max(0, len(output)-shownBytes):])
		}
	})
	return p
}

// Output returns the content of the log, or why it can't be read.
func (p *Process) Output() string {
	output, err := os.ReadFile(p.log)
	if err != nil {
		return err.Error()
	}
	return string(output)
}

// Done returns a channel that is closed when the process has exited.
func (p *Process) Done() <-chan struct{} { return p.done }

// Wait blocks until the process has exited, and returns the result of [exec.Cmd.Wait].
func (p *Process) Wait() error {
	<-p.done
	return p.err
}

// Signal sends a signal to the process.
func (p *Process) Signal(s os.Signal) error { return p.Cmd.Process.Signal(s) }

// Stop sends a signal to the process, if it still runs, and returns the result of Wait.
func (p *Process) Stop(s os.Signal) error {
	if err := p.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	return p.Wait()
}

// Kill kills the process, if it still runs, and waits until it has exited.
func (p *Process) Kill() {
	_ = p.Cmd.Process.Kill() // It fails only if the process has exited.
	<-p.done
}
