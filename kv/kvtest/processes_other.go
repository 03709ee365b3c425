//go:build unix && !linux

package kvtest

import "os/exec"

// endWithParent does nothing: only Linux can kill a process when its parent ends.
func endWithParent(*exec.Cmd) {}
