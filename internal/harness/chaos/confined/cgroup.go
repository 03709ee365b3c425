package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

const memoryLimit = 128 << 20

// cgroup is the directory of a memory cgroup.
type cgroup string

// newCgroup creates a cgroup below that of this process, so that the caller's limits still apply.
func newCgroup() (cgroup, error) {
	text, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	_, rest, found := strings.Cut(string(text), ":memory:")
	if !found {
		return "", errors.New("expected the memory controller of cgroup v1")
	}
	own, _, _ := strings.Cut(rest, "\n")
	dir, err := os.MkdirTemp(filepath.Join("/sys/fs/cgroup/memory", own), "confined-")
	if err != nil {
		return "", err
	}
	g := cgroup(dir)
	if err := errors.Join(g.set("memory.limit_in_bytes", memoryLimit), g.set("memory.swappiness", 0)); err != nil {
		return "", errors.Join(err, g.remove())
	}
	return g, nil
}

func (g cgroup) file(name string) string { return filepath.Join(string(g), name) }

func (g cgroup) set(file string, value int) error {
	return os.WriteFile(g.file(file), fmt.Append(nil, value), 0)
}

// counter returns a named number in a file, or 0.
func (g cgroup) counter(file, name string) int64 {
	text, _ := os.ReadFile(g.file(file))
	for line := range strings.Lines(string(text)) {
		if value, ok := strings.CutPrefix(line, name+" "); ok {
			n, _ := strconv.ParseInt(strings.TrimSpace(value), 10, 64)
			return n
		}
	}
	return 0
}

func (g cgroup) remove() error { return os.Remove(string(g)) }
