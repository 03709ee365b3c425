package memlimit

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Cgroup returns the memory limit of the process's cgroup (v1 or v2) in bytes, or 0 if there is none.
// A 32-bit process always has a limit, because it dies when its address space is full.
func Cgroup() int64 { return addressable(cgroupMemory(os.DirFS("/")), strconv.IntSize) }

// addressable lowers a limit, which is 0 if there is none, to what a process with addresses of that many bits can use.
func addressable(limit int64, bits int) int64 {
	const space32 = 2 << 30 // The kernel may keep the other half.
	if bits == 32 && (limit == 0 || limit > space32) {
		return space32
	}
	return limit
}

// cgroupMemory returns the lowest memory limit of the process's cgroup and its parents in bytes, or 0
// if there is none. root is the root of the file system.
func cgroupMemory(root fs.FS) (lowest int64) {
	const unlimited = 1 << 60 // cgroup v1 reports "no limit" as a huge number
	consider := func(text string) {
		limit, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
		isLimit := err == nil && limit > 0 && limit < unlimited
		if isLimit && (lowest == 0 || limit < lowest) {
			lowest = limit
		}
	}
	for line := range strings.Lines(readText(root, "proc/self/cgroup")) { // only Linux has it
		_, line, _ = strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, _ := strings.Cut(line, ":")
		dirs := cgroupDirs(controllers, group)
		switch {
		case controllers == "": // v2
			for _, dir := range dirs {
				consider(readText(root, dir+"/memory.max"))
				// Beyond this one the kernel does not kill the process, but nearly stops it.
				consider(readText(root, dir+"/memory.high"))
			}
		case slices.Contains(strings.Split(controllers, ","), "memory"):
			stat := ""
			for _, dir := range dirs {
				consider(readText(root, dir+"/memory.limit_in_bytes"))
				if stat == "" {
					stat = readText(root, dir+"/memory.stat")
				}
			}
			// This includes the parents that a container can't see. Version 2 has nothing like it.
			consider(field(stat, "hierarchical_memory_limit"))
		}
	}
	return lowest
}

// cgroupDirs returns the directories of a cgroup and its parents, the innermost first. A container may have only
// the last one, which is then its own cgroup.
func cgroupDirs(controllers, group string) (dirs []string) {
	for dir := path.Join("/", group); ; dir = path.Dir(dir) {
		dirs = append(dirs, path.Join("sys/fs/cgroup", controllers, dir))
		if dir == "/" {
			return dirs
		}
	}
}

// readText returns a file's content, or "" if it can't be read.
func readText(root fs.FS, name string) string {
	text, _ := fs.ReadFile(root, name)
	return string(text)
}

// field returns the second word of the line whose first word is name, or "".
func field(text, name string) string {
	for line := range strings.Lines(text) {
		if words := strings.Fields(line); len(words) > 1 && words[0] == name {
			return words[1]
		}
	}
	return ""
}
