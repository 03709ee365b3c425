package fs

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
)

// Resolve returns a name for the same file that a later os.Chdir does not affect. A nil fsys means OS. Any other file
// system has its own meaning for relative names, and keeps them. An empty name stays empty, and a name stays relative
// if the working directory can't be reached from the root.
func Resolve(fsys FS, name string) string {
	custom := fsys != nil && fsys != OS
	if custom || name == "" || filepath.IsAbs(name) {
		return name
	}
	resolved, err := absolute(name)
	if err != nil {
		return name
	}
	return resolved
}

// ResolveAll is Resolve for several names. It returns a new slice.
func ResolveAll(fsys FS, names []string) (resolved []string) {
	for _, name := range names {
		resolved = append(resolved, Resolve(fsys, name))
	}
	return resolved
}

// absolute is filepath.Abs, except that it keeps the meaning of ".." after a symbolic link, which $PWD may contain.
func absolute(name string) (string, error) {
	if runtime.GOOS == "windows" { // It resolves ".." by name, and has a working directory for each drive.
		return filepath.Abs(name)
	}
	dir, err := os.Getwd()
	if err == nil {
		dir, err = filepath.EvalSymlinks(dir)
	}
	return strings.TrimSuffix(dir, "/") + "/" + strings.TrimPrefix(name, "./"), err
}
