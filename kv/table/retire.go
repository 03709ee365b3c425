package table

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// maxDrops is how many programs a catalog remembers as having used DropUndeclared.
const maxDrops = 64

// retirement names the versions of an index up to one.
type retirement struct {
	name    string
	version int
}

// RetireIndex declares that no running program queries an index any more, in any version up to the given
// one, and returns t. An index without a [Secondary.Version] has version 1. The table's first use or
// [Prepare] then deletes those versions, unless this program declares them. To use the name again, declare a higher
// version.
//
// RetireIndex panics if the name is invalid, or version is below 1.
func (t *Table[K, V]) RetireIndex(name string, version int) *Table[K, V] {
	t.core.addRetirement(name, version)
	return t
}

func (t *core) addRetirement(name string, version int) {
	err := tablecatalog.CheckName(name)
	if version < 1 {
		err = fmt.Errorf("expected a version of at least 1, found %d", version)
	}
	if err != nil {
		panic(fmt.Sprintf("table %s: retired index %q: %v", t.name, name, err))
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

// isRetired reports whether this program retires an index in the catalog.
func (t *core) isRetired(index string) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	covered := slices.ContainsFunc(t.retired, func(x retirement) bool { return x.covers(index) })
	return covered && findIndex(t.indexes, index) == nil
}

// retiresAny reports whether this program retires an index.
func (t *core) retiresAny() bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return len(t.retired) > 0
}

// mayDrop reports whether dropRetired may drop one of a catalog's indexes.
func (t *core) mayDrop(c catalog, undeclared bool) bool {
	for name, r := range c.Indexes {
		if t.isRetired(name) && !isUnwanted(r) {
			return true
		}
		if undeclared && findIndex(t.declaredIndexes(), name) == nil && !isDropped(r) {
			return true
		}
	}
	return false
}

// dropRetired deletes the retired indexes and, if undeclared is set, those that dropUndeclared has dropped.
func (t *core) dropRetired(ctx context.Context, db model.DB, undeclared bool) error {
	if undeclared {
		needed := true
		err := maintain(ctx, db, func(tx *txn.Tx) (err error) {
			needed, err = t.dropUndeclared(tx)
			return err
		})
		if err != nil && needed { // With nothing to drop, a program without the right or the space to write starts.
			return err
		}
	}
	_, err := t.drop(ctx, db, func(index string, _ indexRecord) bool { return t.isRetired(index) })
	if err != nil || !undeclared {
		return err
	}
	return t.purgeDropped(ctx, db)
}

// dropUndeclared drops the indexes that this program lacks, but only once for each set of declared indexes.
// The program may be restarted while its successor is deployed, whose new indexes it lacks too.
// It reports whether there was any index to drop.
func (t *core) dropUndeclared(tx *txn.Tx) (dropped bool, _ error) {
	declared := t.declaredIndexes()
	var names []string
	for _, x := range declared {
		names = append(names, x.name)
	}
	slices.Sort(names)
	sum := sha256.Sum256([]byte(strings.Join(names, "/")))
	program := fmt.Sprintf("%x", sum[:8])
	c, err := t.readAnyCatalog(inTx{tx})
	if err != nil || slices.Contains(c.Drops, program) {
		return false, err
	}
	c.Drops = slices.Concat(c.Drops[max(0, len(c.Drops)+1-maxDrops):], []string{program})
	for name, r := range c.Indexes {
		if findIndex(declared, name) == nil && !isDropped(r) {
			dropped = true
			c = c.With(name, unwanted(r))
		}
	}
	t.writeCatalog(tx, c)
	return dropped, nil
}
