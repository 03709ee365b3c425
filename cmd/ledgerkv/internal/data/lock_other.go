//go:build !unix

package data

import "os/exec"

// commandGroup is a command. On this platform, signals don't reach the processes that it starts.
type commandGroup struct{ command *exec.Cmd }

func groupOf(command *exec.Cmd) commandGroup { return commandGroup{command} }

func (g commandGroup) terminate() error { return g.kill() }

func (g commandGroup) kill() error { return g.command.Process.Kill() }
