//go:build !linux

package main

import (
	"errors"
	"os/exec"
	"syscall"
)

var errNotLinux = errors.New("the drill needs Linux, for its namespaces")

func startIsolated(*exec.Cmd) error { return errNotLinux }

func mountPrivately(string) error { return errNotLinux }

func hostAttributes() *syscall.SysProcAttr { return nil }
