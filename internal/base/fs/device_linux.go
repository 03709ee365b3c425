package fs

import (
	"os"
	"path/filepath"
	"strings"
)

// mountUnescaper decodes the names in mountinfo, which escapes whitespace and backslashes in octal
// (proc_pid_mountinfo(5)).
var mountUnescaper = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// typeOf returns the type of the file system that holds dir, as mount(8) names it. It picks the
// deepest mount point above dir, and the last mount at that point.
func typeOf(dir string) string {
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err == nil {
		dir, err = filepath.Abs(dir)
	}
	if err == nil {
		dir, err = filepath.EvalSymlinks(dir)
	}
	if err != nil {
		return "unknown"
	}
	found, deepest := "unknown", 0
	for line := range strings.Lines(string(mounts)) {
		before, after, _ := strings.Cut(line, " - ")
		place, kind := strings.Fields(before), strings.Fields(after)
		if len(place) < 5 || len(kind) == 0 {
			continue
		}
		at := strings.TrimSuffix(mountUnescaper.Replace(place[4]), "/") + "/"
		if len(at) >= deepest && strings.HasPrefix(dir+"/", at) {
			found, deepest = kind[0], len(at)
		}
	}
	return found
}
