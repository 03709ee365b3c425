//go:build !linux

package serve

import "syscall"

// childAttributes returns nil. A child detects its parent's exit when its standard input closes.
func childAttributes() *syscall.SysProcAttr { return nil }
