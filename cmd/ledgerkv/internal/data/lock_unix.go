//go:build unix

package data

import (
	"os"
	"os/exec"
	"syscall"
)

// commandGroup is a command with the processes that it starts.
type commandGroup struct {
	command *exec.Cmd
	own     bool
}

// groupOf puts a command in its own process group, so that the processes that a script starts are
// stopped with it. On a terminal the command stays in the terminal's group, because it could not
// read from the terminal otherwise. Ctrl-C then reaches all the processes, and other signals reach
// only the command. REQUIRES: the command has not been started.
func groupOf(command *exec.Cmd) commandGroup {
	terminal, err := os.Open("/dev/tty")
	if err == nil {
		terminal.Close()
		return commandGroup{command, false}
	}
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return commandGroup{command, true}
}

func (g commandGroup) terminate() error { return g.signal(syscall.SIGTERM) }

func (g commandGroup) kill() error { return g.signal(syscall.SIGKILL) }

func (g commandGroup) signal(s syscall.Signal) error {
	if g.own {
		return syscall.Kill(-g.command.Process.Pid, s)
	}
	return g.command.Process.Signal(s)
}
