package clients

import (
	"flag"
	"fmt"
	"maps"
	"reflect"
	"testing"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

var importSeeds = flag.Int("import-seeds", tier.Pick(1, 2),
	"the number of seeds of TestImportsAuthAndSettingsUnderFaults")

// The imports also fill the log, so that replicas get their access state and their members' settings
// from snapshots.
func TestImportsAuthAndSettingsUnderFaults(t *testing.T) {
	start := func(r *run) {
		r.startSettings()
		r.startImports(r.startAuthSwitch())
	}
	runSeedCount(t, *importSeeds, start, []string{
		"write ok", "write uncertain", "snapshot installed", "read of a past revision", "write denied",
		"write allowed although there are users", "settings recorded again",
	})
}

// importKeys is the number of keys. It is small, so that an import often writes a key several times.
const importKeys = 4

// importedRevision is one revision of an import: it puts a unique value, and deletes another key.
type importedRevision struct{ id, put, deleted string }

// imports writes several revisions in one entry (model.NextRevision), with clients that have no
// credentials.
type imports struct {
	writes writes
	auth   *authSwitch
	// contents[i] is the store at revision i, and found has the revisions of each id. Both are set
	// when the history is complete.
	contents []map[string]model.Item
	found    map[string][]uint64
}

func (r *run) startImports(auth *authSwitch) {
	m := &imports{writes: writes{run: r}, auth: auth}
	r.atEnd(func() { // before the checks that the actors register
		m.replay(r.history)
		m.writes.check(m.found)
	})
	for i := range 2 {
		r.start(fmt.Sprint("importer ", i), m.importOnce)
	}
	r.startEmbedded("reader of past revisions", m.readPast)
}

func (m *imports) replay(h *history) {
	m.contents, m.found = []map[string]model.Item{{}}, map[string][]uint64{}
	for revision := model.Revision(1); revision <= h.revision(); revision++ {
		content := maps.Clone(m.contents[revision-1])
		for _, e := range h.changes(revision, revision+1) {
			if delete(content, string(e.Item.Key)); !e.Deleted {
				id := idOf(string(e.Item.Value))
				content[string(e.Item.Key)], m.found[id] = e.Item, append(m.found[id], uint64(revision))
			}
		}
		m.contents = append(m.contents, content)
	}
}

func (m *imports) importOnce(a *actor) {
	revisions := make([]importedRevision, 2+a.random.IntN(4))
	var ops []model.Op
	for i := range revisions {
		id, value := m.writes.newValue(a, 2000)
		keys := a.random.Perm(importKeys)
		x := importedRevision{id, fmt.Sprint("import/", keys[0]), fmt.Sprint("import/", keys[1])}
		if i > 0 {
			ops = append(ops, model.NextRevision())
		}
		if a.random.IntN(4) == 0 { // This changes nothing, so it takes no revision.
			ops = append(ops, model.Delete([]byte("missing")), model.NextRevision())
		}
		revisions[i], ops = x, append(ops, model.Delete([]byte(x.deleted)), model.Put([]byte(x.put), value))
	}
	ctx, cancel := a.callContext()
	defer cancel()
	checkAuth := m.auth.beginWrite(a)
	result, err := a.client.Txn(ctx, model.Do(ops...))
	checkAuth(err)
	for i, x := range revisions {
		at := uint64(0)
		if err == nil {
			at = uint64(result.Revision) - uint64(len(revisions)-1-i)
		}
		m.writes.add(a, x.id, at, err)
	}
	a.atEnd(func() { m.checkImport(a, revisions) })
}

// checkImport checks that an import has taken consecutive revisions, or none.
func (m *imports) checkImport(a *actor, revisions []importedRevision) {
	first := m.found[revisions[0].id]
	for i, x := range revisions {
		at := m.found[x.id]
		if len(at) != len(first) || len(at) > 0 && at[0] != first[0]+uint64(i) {
			a.failf("%s: an import begins at %v, and its revision %d is at %v", a.name, first, i+1, at)
			return
		}
		if len(at) == 0 {
			continue
		}
		if _, exists := m.contents[at[0]][x.deleted]; exists {
			a.failf("%s: revision %d has not deleted %s", a.name, at[0], x.deleted)
		}
	}
}

// readPast reads a recent revision on any replica. Most revisions are in the middle of an import.
func (m *imports) readPast(a *actor) {
	newest := a.history.revision()
	if newest == 0 {
		return
	}
	revision, i := newest-min(newest-1, model.Revision(a.random.IntN(20))), a.random.IntN(a.cluster.Size())
	ctx, cancel := a.embeddedContext()
	defer cancel()
	got, err := a.cluster.Store(i).Range(ctx, model.RangeOptions{Revision: revision})
	if err != nil {
		return // The node is impaired, or the revision is compacted.
	}
	a.reached.add("read of a past revision")
	a.progressed()
	a.atEnd(func() {
		content := map[string]model.Item{}
		for _, item := range got.Items {
			content[string(item.Key)] = item
		}
		if !reflect.DeepEqual(content, m.contents[revision]) {
			a.failf("%s differs from the history at revision %d", a.cluster.ID(i), revision)
		}
	})
}
