//go:build !linux

package main

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
)

var errNotLinux = errors.New("the drill needs Linux, for its namespaces")

func startIsolated(*exec.Cmd) error { return errNotLinux }

func mountPrivately(string) error { return errNotLinux }

func hostAttributes() *syscall.SysProcAttr { return nil }

func hold(*os.Process) error { return errNotLinux }

func resume(*os.Process) error { return errNotLinux }
