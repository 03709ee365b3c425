package table_test

import (
	"math/rand/v2"
	"slices"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/kv/table"
)

// The migrations of TestVersionsAgreeWithTheModel, and the guide's rules for them.

// parcelMigration is the declaration of a migration. None is idempotent, so that each run shows.
type parcelMigration struct {
	name    string
	retired bool
	// changes returns the fields that it sets.
	changes func(key int, row fields) fields
}

func (m parcelMigration) String() string {
	if m.retired {
		return "retired " + m.name
	}
	return m.name
}

// cityMigration returns a migration whose place in the order shows too.
func cityMigration(name string, add int) parcelMigration {
	changes := func(_ int, row fields) fields { return fields{"City": 2*row["City"] + add} }
	return parcelMigration{name: name, changes: changes}
}

// filler describes the migration that the new version adds.
type filler struct {
	// fills is the field to which it adds its result, or empty. That field has an index too.
	fills string
	// derives is set if the old version lacks that field. The result then depends on City.
	derives bool
	// token is another new field, or empty. It gets a different number at each run, as a random one would.
	token string
}

const (
	// unseenToken is the model's value for a token that no call has returned yet.
	unseenToken = -1
	firstToken  = 1000
)

func filling(key int) int { return 100 + key }

func (f filler) result(key int, row fields) int {
	if f.derives {
		return filling(key) + 10*row["City"]
	}
	return filling(key)
}

func (f filler) migration() parcelMigration {
	var runs atomic.Int32
	return parcelMigration{name: "fill", changes: func(key int, row fields) fields {
		changes := fields{f.fills: row[f.fills] + f.result(key, row)}
		if f.token != "" {
			changes[f.token] = firstToken + int(runs.Add(1))
		}
		return changes
	}}
}

// These are the mistakes in a version's migrations.
const (
	mergedMigration  = "a migration merged in before another"
	renamedMigration = "a renamed migration"
	swappedMigration = "swapped migrations"
	deletedMigration = "a migration deleted before another"
	// A version that lacks only the last migration contradicts no order, but could be older or newer than it.
	deletedLastMigration = "the last migration deleted"
)

// drawContradiction returns v with migrations that contradict its own, of which it must have one.
func (v parcelVersion) drawContradiction(random *rand.Rand) parcelVersion {
	v.refusal = table.ErrEncodingMismatch
	v.migrations = slices.Clone(v.migrations)
	i := random.IntN(len(v.migrations))
	mistakes := []string{mergedMigration, renamedMigration}
	if i+1 < len(v.migrations) {
		mistakes = append(mistakes, swappedMigration, deletedMigration)
	}
	v.mistake = mistakes[random.IntN(len(mistakes))]
	switch v.mistake {
	case mergedMigration:
		v.migrations = slices.Insert(v.migrations, i, cityMigration("merged", 3))
	case renamedMigration:
		v.migrations[i] = cityMigration("renamed", 4)
	case swappedMigration:
		v.migrations[i], v.migrations[i+1] = v.migrations[i+1], v.migrations[i]
	case deletedMigration:
		v.migrations = slices.Delete(v.migrations, i, i+1)
	}
	return v
}

// isUnusable reports whether a version must neither return nor write a row.
func (v parcelVersion) isUnusable() bool {
	return v.refusal == table.ErrEncodingMismatch && v.mistake != deletedLastMigration
}

func (m *modelRun) declareMigration(next parcelVersion) {
	m.next = next
	for key, row := range m.rows {
		m.migrate(key, row)
	}
}

// migrate applies the new version's migration, if it has one.
func (m *modelRun) migrate(key int, row fields) {
	if m.next.fills == "" {
		return
	}
	m.next.addPaths(row)
	row[m.next.fills] += m.next.result(key, row)
	if m.next.token != "" {
		row[m.next.token] = unseenToken
	}
}

// deriveAgain applies the rule for an old version's update: a field that it lacks is derived again, if it still equals
// the migration's result for the earlier row.
func (m *modelRun) deriveAgain(key int, earlier, row fields) {
	f := m.next.filler
	if !f.derives || row["City"] == earlier["City"] {
		return
	}
	if earlier[f.fills] == f.result(key, earlier) {
		row[f.fills] = f.result(key, row)
		m.drawn[derivedAgain] = true
	} else {
		m.drawn[keptOwnValue] = true
	}
	if row[f.token] >= firstToken {
		m.drawn[keptToken] = true
	}
}

// drawCity returns the source of the derived field. An old version draws none for which the new version's own value
// happens to be the result. Its next update would then derive the field only if a reader had come between the two.
func (m *modelRun) drawCity(p *modelProgram, key int) int {
	f := m.next.filler
	earlier := m.rows[key]
	for {
		city := 1 + m.random.IntN(3)
		isOldChange := f.derives && p.fills == "" && city != earlier["City"]
		if !isOldChange || earlier[f.fills] != f.result(key, fields{"City": city}) {
			return city
		}
	}
}

// learnTokens notes the tokens that a call has returned. They must not change afterwards.
func (m *modelRun) learnTokens(got map[int]fields) {
	for key, row := range got {
		if token, has := row[m.next.token]; has {
			m.rows[key][m.next.token] = token
		}
	}
}
