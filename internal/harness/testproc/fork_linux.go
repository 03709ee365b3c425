package testproc

import (
	"os/exec"
	"syscall"
)

// endWithParent makes the kernel kill cmd if this process ends without cleaning up.
func endWithParent(cmd *exec.Cmd) {
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
}

// suspendForks keeps other goroutines from starting processes. A child shares every open socket until
// it executes its program, so it would keep a listener's port in use after Close.
func suspendForks() (resume func()) {
	syscall.ForkLock.RLock()
	return syscall.ForkLock.RUnlock
}
