//go:build !linux

package load

import "syscall"

func childAttributes() *syscall.SysProcAttr { return nil }

// Freeze fails with ErrUnsupported, as it is implemented only on Linux.
func (p *Process) Freeze() error { return ErrUnsupported }

// Thaw fails with ErrUnsupported.
func (p *Process) Thaw() error { return ErrUnsupported }
