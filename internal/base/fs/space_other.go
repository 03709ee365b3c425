//go:build !(linux || darwin || freebsd || windows)

package fs

import "errors"

func space(string) (free, total uint64, err error) { return 0, 0, errors.ErrUnsupported }
