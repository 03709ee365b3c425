package table_test

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/undo"
)

// modelPoint is a past state of the model. The table may be in the middle of a migration or a build at its revision.
type modelPoint struct {
	revision kv.Revision
	rows     map[int]fields
	expired  map[int]bool
	// migrated is set if the model had applied the new version's migration.
	migrated bool
}

func (m *modelRun) addPoint() {
	page, err := m.embedded.Range(m.ctx, kv.RangeOptions{Limit: 1, KeysOnly: true})
	require.NoError(m.t, err)
	point := modelPoint{revision: page.Revision, rows: map[int]fields{}, migrated: m.next.fills != ""}
	point.expired = maps.Clone(m.expired)
	for key, row := range m.rows {
		point.rows[key] = maps.Clone(row)
	}
	m.points = append(m.points, point)
	m.note("(revision %d)", point.revision)
}

// bringBack returns a row to a point. If it has missed the migration, it gets that.
func (m *modelRun) bringBack(point modelPoint, key int) {
	delete(m.expired, key)
	m.rows[key] = maps.Clone(point.rows[key])
	if !point.migrated && m.next.fills != "" {
		m.migrate(key, m.rows[key])
		m.drawn[undoneBeforeMigration] = true
	}
}

func (m *modelRun) undo(p *modelProgram, point modelPoint, opts undo.Options) {
	opts.Table = "parcels"
	opts.Revision = point.revision
	var err error
	if p.db == m.remote {
		_, err = undo.Prefix(m.ctx, m.remote, opts)
	} else {
		_, err = undo.Prefix(m.ctx, m.embedded, opts)
	}
	require.NoError(m.t, err)
}

// undoDelete brings back a row from a point at which it existed. If it exists now, the program first deletes it.
func (m *modelRun) undoDelete(p *modelProgram, key int) {
	points := slices.DeleteFunc(slices.Clone(m.points), func(point modelPoint) bool { return point.rows[key] == nil })
	if len(points) == 0 {
		return
	}
	if m.rows[key] != nil {
		m.delete(p, key)
	} else if m.expired[key] { // The row is missing for an undo only once the store has deleted it.
		time.Sleep(2 * time.Second)
	}
	point := points[m.random.IntN(len(points))]
	m.note("an undo brings back %d from revision %d", key, point.revision)
	m.undo(p, point, undo.Options{Fields: []string{fmt.Sprint(key)}, OnlyMissing: true, ReviveAll: true})
	m.bringBack(point, key)
	m.drawn[undoneRow+m.phase] = true
}

// undoTable returns the whole table to a point, while the programs keep running.
func (m *modelRun) undoTable(p *modelProgram, _ int) {
	time.Sleep(time.Second) // An undo leaves the keys that work in the background writes meanwhile.
	i := m.random.IntN(len(m.points))
	point := m.points[i]
	m.note("an undo returns the table to revision %d", point.revision)
	// The undo skips a key that still had an expired row at the point, and says so. The key's present row then stays.
	skipped := map[int]bool{}
	noteSkipped := func(c undo.Change) error {
		for key := range point.expired {
			if c.Action == undo.SkipLeaseEnded && string(c.Key) == fmt.Sprintf("parcels/row/%020d", key) {
				skipped[key] = true
			}
		}
		return nil
	}
	m.undo(p, point, undo.Options{Overwrite: true, OnChange: noteSkipped})
	maps.DeleteFunc(m.rows, func(key int, _ fields) bool { return !skipped[key] })
	for key := range point.rows {
		m.bringBack(point, key)
	}
	// A row of a later point may have had a migration that the table has now forgotten; see known-limitations.md.
	m.points = m.points[:i+1]
	m.drawn[undoneTable+m.phase] = true
	if p.revived { // Its index may be retired at the point.
		m.prepare(p)
	}
}
