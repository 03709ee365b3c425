//go:build !linux

package postgres

import (
	"syscall"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

func processAttributes(...string) (*syscall.SysProcAttr, error) { return nil, load.ErrUnsupported }
