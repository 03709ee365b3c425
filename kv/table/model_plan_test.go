package table_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/ledgerkv/ledgerkv/kv/table"
)

// modelPlan has the versions of one seed of TestVersionsAgreeWithTheModel.
type modelPlan struct {
	old, next parcelVersion
	// refused has the versions that are tried before next.
	refused []parcelVersion
	// migratesRows is set if the table is older than old's migrations. Otherwise those must never run.
	migratesRows bool
}

// drawn is the set of cases that a seed has covered.
type drawn map[string]bool

const (
	refusedMove      = "a moved field"
	declaredMove     = "a moved field that is declared as removed"
	gainedField      = " that gain a field"
	lostField        = " that lose a field"
	renamedField     = " that rename a field"
	retiredMigration = "a retired migration"
	derivedField     = "a derived field"
	derivedWithToken = "a derived field beside a random one"

	derivedAgain          = "an old update that derives a field again"
	keptOwnValue          = "an old update that keeps the new version's value"
	keptToken             = "an old update that keeps a random value"
	refusedGobPut         = "a put that would erase a field in gob"
	undoneRow             = "an undo of a deleted row "
	undoneTable           = "an undo of the table "
	undoneBeforeMigration = "an undo to before the migration"
)

// planCases has the cases that a plan can be drawn for. The seeds take them in turn.
var planCases = []string{
	refusedMove, declaredMove,
	jsonMethods + gainedField, jsonMethods + lostField, jsonMethods + renamedField,
	gobMethods + gainedField, gobMethods + lostField, gobMethods + renamedField,
	mergedMigration, renamedMigration, swappedMigration, deletedMigration, deletedLastMigration, retiredMigration,
	derivedField, derivedField, derivedWithToken, derivedWithToken, derivedWithToken, derivedWithToken,
}

// callCases has those that depend on the calls. Each is frequent enough for any quickSeeds seeds.
var callCases = []string{
	derivedAgain, keptOwnValue, keptToken, refusedGobPut, undoneBeforeMigration,
	undoneRow + beforeRollout, undoneRow + duringRollout, undoneRow + afterRollout,
	undoneTable + beforeRollout, undoneTable + duringRollout, undoneTable + afterRollout,
}

// checkDrawn logs how many seeds have covered each case, and requires one unless only a few seeds have run.
func checkDrawn(t *testing.T, seeds []drawn) {
	for _, name := range slices.Compact(slices.Concat(planCases, callCases)) {
		count := 0
		for _, cases := range seeds {
			if cases[name] {
				count++
			}
		}
		t.Logf("%d of %d seeds: %s", count, len(seeds), name)
		if len(seeds) >= quickSeeds {
			assert.Positive(t, count, "no seed from %d on has drawn %s", *modelSeed, name)
		}
	}
}

func (p modelPlan) cases() drawn {
	isRetired := func(m parcelMigration) bool { return m.retired }
	cases := drawn{
		declaredMove:                p.next.moves(p.old.parcelType) && len(p.next.removed) > 0,
		p.old.methods + gainedField: len(p.next.beyond(p.old.parcelType)) > 0,
		p.old.methods + lostField:   len(p.old.beyond(p.next.parcelType)) > 0,
		retiredMigration:            slices.ContainsFunc(p.next.migrations, isRetired),
		derivedField:                p.next.derives,
		derivedWithToken:            p.next.token != "",
	}
	for _, v := range p.refused {
		switch {
		case v.mistake != "":
			cases[v.mistake] = true
		case !v.renames(p.old.parcelType):
		case v.moves(p.old.parcelType):
			cases[refusedMove] = true
		default:
			cases[v.methods+renamedField] = true
		}
	}
	return cases
}

func drawPlanWith(random *rand.Rand, name string) modelPlan {
	for {
		if plan := drawPlan(random); plan.cases()[name] {
			return plan
		}
	}
}

func drawPlan(random *rand.Rand) (p modelPlan) {
	families := [][]parcelType{parcelTypes, parcelTypes, parcelTypes, parcelTypes, jsonParcelTypes, gobParcelTypes}
	types := families[random.IntN(len(families))]
	p.old.parcelType = types[random.IntN(len(types))]
	p.old.indexes, _ = indexSet{}.evolve(random)
	if p.old.methods == "" && random.IntN(2) == 0 { // JSON doesn't call MarshalBinary.
		p.old.codec = table.JSON{}
	}
	p.old.migrations = []parcelMigration{cityMigration("first", 1), cityMigration("second", 2)}[:random.IntN(3)]
	p.migratesRows = len(p.old.migrations) > 0 && random.IntN(2) == 0
	for {
		p.next = p.drawNext(random, types)
		if p.next.refusal == nil {
			return p
		}
		p.refused = append(p.refused, p.next)
	}
}

// drawNext returns a next version, which the guide may not allow.
func (p modelPlan) drawNext(random *rand.Rand, types []parcelType) parcelVersion {
	old := p.old
	next := old
	indexes, unversioned := old.indexes.evolve(random)
	// In these two cases nothing else changes, because the table may accept that much of the version.
	switch {
	case unversioned:
		next.indexes = indexSet{}
		for field, d := range old.indexes {
			d.Folded = true
			next.indexes[field] = d
		}
		next.refusal = table.ErrIndexMismatch
		return next
	case p.migratesRows && random.IntN(8) == 0:
		next.migrations = old.migrations[:len(old.migrations)-1]
		next.mistake = deletedLastMigration
		next.refusal = table.ErrEncodingMismatch
		return next
	}
	next.indexes = indexes
	next.parcelType = types[random.IntN(len(types))]
	next.migrations = slices.Clone(old.migrations)
	isRefused := next.renames(old.parcelType) || next.retypes(old.parcelType)
	if !isRefused && len(old.migrations) > 0 && random.IntN(4) == 0 {
		next = next.drawContradiction(random)
	} else {
		for i := range next.migrations {
			next.migrations[i].retired = random.IntN(2) == 0
		}
	}
	next.filler = drawFiller(random, old.parcelType, next.parcelType)
	if next.fills != "" {
		next.migrations = append(next.migrations, next.migration())
	}
	if isRefused {
		next.refusal = table.ErrEncodingMismatch
	}
	return next
}

func drawFiller(random *rand.Rand, old, next parcelType) (f filler) {
	added := next.beyond(old)
	random.Shuffle(len(added), func(i, j int) { added[i], added[j] = added[j], added[i] })
	switch {
	case !next.canChange(old.beyond(next)):
	case len(added) > 0 && random.IntN(4) > 0:
		f.fills = added[0]
		f.derives = true
		if len(added) > 1 {
			f.token = added[1]
		}
	case random.IntN(2) == 0:
		f.fills = next.paths()[0] // A field of Box, which old mostly has too.
	}
	return f
}
