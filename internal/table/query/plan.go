package query

import (
	"bytes"
	"slices"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// plan says that the stored keys are all that a query needs, and that Selection.locateIn has no objection. It holds for
// every view with its stamp, because it depends on nothing but the catalog and the migrations' keys.
type plan struct {
	// index is nil for the queries by key.
	index  *schema.Index
	stamp  stamp
	layout tablecatalog.Layout
}

// stamp identifies a state of a table's catalog and migrations.
type stamp struct {
	// machine is needed because a restore may use a revision again.
	machine uint64
	// catalog is the revision of the catalog's last change, by any program of any release.
	catalog model.Revision
	// expected is how many migrations the program expects. If there are none, the other fields are zero.
	expected int
	// records counts the migrations' records, and newest is the revision of their last change. A put raises newest, and
	// a delete without a put lowers the count.
	records int
	newest  model.Revision
	// marked is set if a row has a mark, and so may be unmigrated.
	marked bool
}

// stampReader reads the stamp of a view.
type stampReader struct {
	stamp stamp
	key   [1][]byte
	// prefixBytes is the length of the migrations' prefix.
	prefixBytes int
	// These are the methods, which would otherwise be allocated for each read.
	onCatalog, onMigration func(*model.Item) bool
}

func (r *stampReader) read(v txscope.View, t *schema.Table, expected int) error {
	if r.onCatalog == nil {
		r.onCatalog = r.noteCatalog
		r.onMigration = r.noteMigration
	}
	r.stamp = stamp{machine: v.Machine(), expected: expected}
	r.key[0] = t.CatalogKey
	if err := v.GetEach(r.key[:], r.onCatalog); err != nil || expected == 0 {
		return err
	}
	prefix := []byte(t.MigrationsPrefix())
	r.prefixBytes = len(prefix)
	return v.Range(prefix, model.PrefixEnd(prefix), false, r.onMigration)
}

func (r *stampReader) noteCatalog(item *model.Item) (more bool) {
	r.stamp.catalog = item.ModRevision
	return true
}

func (r *stampReader) noteMigration(item *model.Item) (more bool) {
	if bytes.HasPrefix(item.Key[r.prefixBytes:], []byte(tablecatalog.MarksDir)) { // The marks follow the records.
		r.stamp.marked = true
		return false
	}
	r.stamp.records++
	r.stamp.newest = max(r.stamp.newest, item.ModRevision)
	return true
}

// storePlans has the latest plans of a table in one store.
type storePlans struct{ all atomic.Pointer[[]*plan] }

// of returns the plan of an index, or nil.
func (s *storePlans) of(x *schema.Index) *plan {
	if all := s.all.Load(); all != nil {
		for _, p := range *all {
			if p.index == x {
				return p
			}
		}
	}
	return nil
}

// remember replaces the plan of an index. It may lose that of a concurrent call, which the next query makes again.
func (s *storePlans) remember(p *plan) {
	var all []*plan
	if old := s.all.Load(); old != nil {
		all = slices.DeleteFunc(slices.Clone(*old), func(other *plan) bool { return other.index == p.index })
	}
	s.all.Store(new(append(all, p)))
}

// mayPlan reports whether the success of locateIn, at the source's revision, holds for as long as a stamp does.
// It returns no error, since the query needs no plan.
func (q *Selection) mayPlan(from source.Source, s stamp) bool {
	t := q.table
	if s.marked || len(t.owed.ExpectedAt(from)) != s.expected {
		return false
	}
	// An encoding that is missing or differs is accepted only while the table has no rows.
	c, err := t.schema.ReadCatalog(from)
	if err != nil || c.Encoding.Codec == "" {
		return false
	}
	if t.schema.ChecksEachRow(c) { // Each query has to learn that from the catalog of its own revision.
		return false
	}
	if q.index != nil {
		// Any other index may have unindexed rows. A comparison that is still running may yet find a mismatch.
		r := c.Indexes[q.index.Name]
		if r.State != tablecatalog.Ready || r.Rebuild || r.Lagging || !t.compare.HasFinished(from, q.index, r) {
			return false
		}
	}
	if s.expected == 0 {
		return true
	}
	// An unfinished migration is accepted only while the table has no rows.
	state, err := t.owed.StateForRead(from)
	return err == nil && !state.Marked && len(state.Unfinished(state.Expected)) == 0
}
