package schema

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
)

// retirement names the versions of an index up to one.
type retirement struct {
	name    string
	version int
}

// AddRetirement retires the versions of an index up to one. It panics if the name or the version is invalid.
func (t *Table) AddRetirement(name string, version int) {
	err := tablecatalog.CheckName(name)
	if version < 1 {
		err = fmt.Errorf("expected a version of at least 1, found %d", version)
	}
	if err != nil {
		panic(fmt.Sprintf("table %s: retired index %q: %v", t.Name, name, err))
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.retired = append(t.retired, retirement{name, version})
}

// covers reports whether an index in the catalog is one of the retired versions.
func (r retirement) covers(index string) bool {
	suffix, versioned := strings.CutPrefix(index, r.name+versionMark)
	version, err := strconv.Atoi(suffix)
	return index == r.name || (versioned && err == nil && version <= r.version)
}

// IsRetired reports whether this program retires an index in the catalog.
func (t *Table) IsRetired(index string) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	covered := slices.ContainsFunc(t.retired, func(x retirement) bool { return x.covers(index) })
	return covered && FindIndex(t.indexes, index) == nil
}

// retiresAny reports whether this program retires an index.
func (t *Table) retiresAny() bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return len(t.retired) > 0
}

// MayDrop reports whether a catalog still has an index that is retired or, if undeclared is set, not declared.
func (t *Table) MayDrop(c tablecatalog.Catalog, undeclared bool) bool {
	for name, r := range c.Indexes {
		if t.IsRetired(name) && !r.Unwanted() {
			return true
		}
		if undeclared && FindIndex(t.Indexes(), name) == nil && !r.Dropped() {
			return true
		}
	}
	return false
}
