package serve

import (
	"io/fs"
	"log/slog"
	"os"
	"path"
	"runtime/debug"
	"strconv"
	"strings"
)

// limitHeap tells the garbage collector about the cgroup's memory limit, unless GOMEMLIMIT is set.
// Otherwise it lets garbage grow beyond that limit, and the kernel kills the process.
func limitHeap(log *slog.Logger) {
	if limit := cgroupMemory(os.DirFS("/")); limit > 0 && os.Getenv("GOMEMLIMIT") == "" {
		heap := limit / 4 * 3 // the limit is soft, and sockets and the program's code count too
		debug.SetMemoryLimit(heap)
		log.Debug("the heap is limited to fit the cgroup", "cgroup_bytes", limit, "heap_bytes", heap)
	}
}

// cgroupMemory returns the lowest memory limit of the process's cgroup and its parents in bytes, or 0
// if there is none. root is the root of the file system.
func cgroupMemory(root fs.FS) (lowest int64) {
	const unlimited = 1 << 60                          // cgroup v1 reports "no limit" as a huge number
	groups, _ := fs.ReadFile(root, "proc/self/cgroup") // only Linux has it
	for line := range strings.Lines(string(groups)) {
		_, line, _ = strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, _ := strings.Cut(line, ":")
		file := map[string]string{"": "memory.max", "memory": "memory.limit_in_bytes"}[controllers]
		for dir := path.Join("/", group); file != ""; dir = path.Dir(dir) {
			text, _ := fs.ReadFile(root, path.Join("sys/fs/cgroup", controllers, dir, file))
			limit, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
			if err == nil && limit < unlimited && (lowest == 0 || limit < lowest) {
				lowest = limit
			}
			if dir == "/" {
				break
			}
		}
	}
	return lowest
}
