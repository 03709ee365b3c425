//go:build !linux

package testproc

import "os/exec"

// endWithParent does nothing: only Linux can kill a process when its parent ends.
func endWithParent(*exec.Cmd) {}

// suspendForks does nothing: on some systems package net takes syscall.ForkLock itself.
func suspendForks() (resume func()) { return func() {} }
