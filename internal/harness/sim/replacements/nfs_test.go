package replacements

import (
	"maps"
	"path"
	"strings"
	"time"
)

// missingFor is the default of acdirmax in nfs(5).
const missingFor = time.Minute

// lookupCache has the times at which an NFS client has found names missing. The bucket's mutex guards it.
type lookupCache map[string]time.Time

// finds looks a file or directory up, one element of its path at a time.
func (c lookupCache) finds(b *bucket, name string) bool {
	if !b.overNFS || name == "." {
		return true
	}
	if !c.finds(b, path.Dir(name)) || time.Since(c[name]) < missingFor {
		return false
	}
	if _, isFile := b.files[name]; isFile || b.dirs[name] {
		return true
	}
	c[name] = time.Now()
	return false
}

// listed revalidates the names in a directory and its subdirectories.
func (c lookupCache) listed(dir string) {
	maps.DeleteFunc(c, func(name string, _ time.Time) bool { return isIn(dir, name) })
}

// wrote revalidates a file's name and those of its directories.
func (c lookupCache) wrote(name string) {
	for ; name != "."; name = path.Dir(name) {
		delete(c, name)
	}
}

func isIn(dir, name string) bool { return dir == "." || strings.HasPrefix(name, dir+"/") }
