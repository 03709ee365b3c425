package kvtest

import (
	"os/exec"
	"syscall"
)

// endWithParent makes the kernel kill cmd if the test's process ends without its cleanup.
func endWithParent(cmd *exec.Cmd) {
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
}
