package serve

import "syscall"

// childAttributes makes the kernel kill a child when its parent exits for any reason. It also keeps
// Ctrl-C in the terminal from reaching the child, so that the parent can stop its children in
// order.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
}
