package table_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

var (
	modelSeed  = flag.Uint64("model.seed", tier.Seed(), "the first seed of TestVersionsAgreeWithTheModel")
	modelSeeds = flag.Uint64("model.seeds", tier.Pick[uint64](quickSeeds, 1000), "the number of its seeds")
)

// quickSeeds is the least number of seeds that cover all cases; see checkDrawn.
const quickSeeds = 40

// modelKeys is small, so that the versions often meet at a row.
const modelKeys = 6

// TestVersionsAgreeWithTheModel draws two versions of a program, and runs them side by side through a rollout, a
// rollback and another rollout. A program calls Prepare only by chance. Each call of a version that the guide allows
// returns the model's answer. Each call of any other version returns that answer or an error.
func TestVersionsAgreeWithTheModel(t *testing.T) {
	var all []drawn
	for seed := *modelSeed; seed < *modelSeed+*modelSeeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { all = append(all, runVersions(t, seed)) })
		})
	}
	checkDrawn(t, all)
}

func runVersions(t *testing.T, seed uint64) drawn {
	random := rand.New(rand.NewPCG(seed, 0))
	plan := drawPlanWith(random, planCases[seed%uint64(len(planCases))])
	m := &modelRun{t: t, ctx: t.Context(), random: random, rows: map[int]fields{}, drawn: plan.cases()}
	cluster := kvtest.NewWith(t, 1, kvtest.Options{Seed: seed})
	m.embedded = cluster.Store(0)
	m.remote = cluster.Client()
	m.expired = map[int]bool{}
	if plan.old.methods == gobMethods {
		m.erasable = slices.Concat(plan.old.removed, plan.next.removed)
	}
	defer m.logCallsOnFailure()

	running := m.createTable(plan)
	for _, v := range plan.refused {
		m.tryRefused(v)
		m.checkAll(running)
	}
	m.runAlone(running, beforeRollout)
	m.declareMigration(plan.next)

	running = m.deploy(running, "new", plan.next)
	running = m.deploy(running, "old", plan.old)
	running = m.deploy(running, "new", plan.next)
	m.finishRollout(running)
	return m.drawn
}

// modelRun makes random calls, and knows the rows that they should leave.
type modelRun struct {
	t      *testing.T
	ctx    context.Context
	random *rand.Rand
	calls  []string
	drawn  drawn

	embedded *kv.Store
	remote   *client.Client

	// rows has the fields of all versions. A row is migrated as soon as it exists, because the version with the
	// migration must never see it otherwise.
	rows map[int]fields
	// next is the new version, once its rollout has begun.
	next parcelVersion
	// erasable has the fields that gob stores, and that a version erases by declaring them as removed.
	erasable []string
	emails   int
	// expired has the keys whose last row has expired. The store may not have deleted those yet.
	expired map[int]bool

	phase string
	// points has the states to which an undo can return, oldest first.
	points []modelPoint
}

// These are the phases of a run.
const (
	beforeRollout = "before a rollout"
	duringRollout = "during a rollout"
	afterRollout  = "after a rollout"
)

// modelProgram is one run of a version.
type modelProgram struct {
	*parcelTable
	name string
	db   kv.DB
	// retired has the fields whose index another running version retires.
	retired map[string]bool
	// revived is set if it has brought such an index back, after the other version had stopped.
	revived bool
}

func (m *modelRun) note(format string, args ...any) {
	m.calls = append(m.calls, fmt.Sprintf(format, args...))
}

func (m *modelRun) logCallsOnFailure() {
	if m.t.Failed() {
		for _, call := range m.calls {
			m.t.Log(call)
		}
	}
}

func (m *modelRun) launch(name string, v parcelVersion) *modelProgram {
	p := &modelProgram{parcelTable: v.declare(v, name), name: name, db: m.embedded}
	if m.random.IntN(2) == 0 {
		p.db = m.remote
	}
	m.note("%s starts on a %T: %v", name, p.db, v)
	return p
}

// start starts a version beside another.
func (m *modelRun) start(name string, v, other parcelVersion) *modelProgram {
	p := m.launch(name, v)
	p.runBeside(other)
	if m.random.IntN(3) == 0 && len(p.retired) == 0 { // The other could retire an index while Prepare builds it.
		m.prepare(p)
	}
	return p
}

func (m *modelRun) prepare(p *modelProgram) {
	m.note("%s prepares", p.name)
	require.ErrorIs(m.t, table.Prepare(m.ctx, p.db, p.table), p.refusal)
}

// createTable returns the old version, on a table with rows.
func (m *modelRun) createTable(plan modelPlan) *modelProgram {
	first := plan.old
	name := "old"
	if plan.migratesRows {
		first.migrations = nil
		name = "first"
	}
	p := m.start(name, first, parcelVersion{})
	for key := range modelKeys - 2 {
		m.put(p, key)
	}
	if plan.migratesRows {
		p = m.launch("old", plan.old)
		m.prepare(p)
		for key, row := range m.rows {
			for _, migration := range p.migrations {
				maps.Copy(row, migration.changes(key, row))
			}
		}
	}
	m.addPoint()
	return p
}

// deploy runs a version beside a program, with restarts of both, and then alone.
func (m *modelRun) deploy(leaving *modelProgram, name string, v parcelVersion) *modelProgram {
	both := []*modelProgram{leaving, m.start(name, v, leaving.parcelVersion)}
	leaving.runBeside(v)
	m.phase = duringRollout
	for step := range 14 {
		i := m.random.IntN(2)
		if m.random.IntN(8) == 0 {
			both[i] = m.start(both[i].name, both[i].parcelVersion, both[1-i].parcelVersion)
		}
		m.call(both[i])
		if step%7 == 3 {
			m.takeTurns(both)
		}
	}
	m.checkAll(both[0])

	time.Sleep(time.Second) // The work that the stopped programs have begun in the background ends.
	alone := both[1]
	if len(alone.retired) > 0 { // Only Prepare brings a retired index back.
		m.prepare(alone)
		alone.retired = nil
		alone.revived = true
	}
	m.runAlone(alone, afterRollout)
	m.checkAll(alone)
	return alone
}

// takeTurns has the old version change a row between two calls of the new one, which is rare by chance.
func (m *modelRun) takeTurns(both []*modelProgram) {
	old, next := both[0], both[1]
	if old.name != "old" {
		old, next = next, old
	}
	key := m.random.IntN(modelKeys)
	m.callOneOf(next, key, m.get, m.put)
	m.callOneOf(old, key, m.update, m.put)
	m.callOneOf(next, key, m.get, m.query)
}

func (m *modelRun) runAlone(p *modelProgram, phase string) {
	m.phase = phase
	for range 2 {
		m.call(p)
	}
	m.callOneOf(p, m.random.IntN(modelKeys), m.update, m.undoDelete, m.undoTable)
}

// finishRollout tries a version with a mistake in its migrations, and then one that retires them all.
func (m *modelRun) finishRollout(p *modelProgram) {
	if len(p.migrations) == 0 {
		return
	}
	m.prepare(p)
	m.tryRefused(p.drawContradiction(m.random))
	last := p.parcelVersion
	last.migrations = slices.Clone(last.migrations)
	for i := range last.migrations {
		last.migrations[i].retired = true
	}
	p = m.start("last", last, parcelVersion{})
	m.put(p, m.random.IntN(modelKeys))
	m.scan(p, 0)
}

func (p *modelProgram) runBeside(other parcelVersion) {
	p.retired = map[string]bool{}
	p.revived = false
	for field, d := range p.indexes {
		if d.Version > 0 && d.Version <= other.indexes[field].Retires {
			p.retired[field] = true
		}
	}
}

// tryRefused runs a version that the guide does not allow. It leaves row 0 alone, because a table can notice a changed
// type or index function only by the rows of the earlier version.
func (m *modelRun) tryRefused(v parcelVersion) {
	p := m.launch("refused", v)
	calls := []func(*modelProgram, int){m.get, m.scan, m.query, m.put, m.update, m.load, m.create, m.duplicate}
	for range m.random.IntN(5) {
		calls[m.random.IntN(len(calls))](p, 1+m.random.IntN(modelKeys-1))
	}
	m.prepare(p)
	time.Sleep(time.Second) // Its work in the background ends, before another version can mark row 0.
}

func (m *modelRun) call(p *modelProgram) {
	m.callOneOf(p, m.random.IntN(modelKeys),
		m.get, m.get, m.scan, m.query, m.query,
		m.put, m.put, m.update, m.update, m.load, m.create, m.duplicate,
		m.delete, m.deleteSelected, m.recreate, m.expire, m.undoDelete, m.undoTable,
	)
}

func (m *modelRun) callOneOf(p *modelProgram, key int, calls ...func(*modelProgram, int)) {
	calls[m.random.IntN(len(calls))](p, key)
	m.addPoint()
}

// answered reports whether a call has returned a result to compare. The model expects the error want, or none.
func (m *modelRun) answered(p *modelProgram, err, want error) bool {
	m.t.Helper()
	if p.refusal != nil && (errors.Is(err, p.refusal) || errors.As(err, new(*table.DecodeError))) {
		return false
	}
	require.ErrorIs(m.t, err, want)
	return err == nil
}

// store applies a put. A live row keeps the fields that the put lacks, and an old version's new row is migrated.
func (m *modelRun) store(p *modelProgram, key int, row fields) {
	delete(m.expired, key)
	earlier := m.rows[key]
	m.rows[key] = fields{}
	p.addPaths(m.rows[key])
	maps.Copy(m.rows[key], earlier)
	maps.Copy(m.rows[key], row)
	switch {
	case p.fills != "":
	case earlier == nil:
		m.migrate(key, m.rows[key])
	default:
		m.deriveAgain(key, earlier, m.rows[key])
	}
}

// view returns the rows as a program should see them: all, or those with a number in a field.
func (m *modelRun) view(p *modelProgram, field string, number int) map[int]fields {
	all := map[int]fields{}
	for key, row := range m.rows {
		if field != "" && row[field] != number {
			continue
		}
		all[key] = fields{}
		for path := range p.leaves {
			all[key][path] = row[path]
		}
	}
	return all
}

// checkRows compares the rows that a call has returned.
func (m *modelRun) checkRows(p *modelProgram, want, got map[int]fields) {
	m.t.Helper()
	if p.isUnusable() {
		require.Empty(m.t, got, "its fields or migrations contradict the table's, so no row can be right")
	}
	for key, row := range want {
		if row[m.next.token] == unseenToken && got[key][m.next.token] >= firstToken {
			row[m.next.token] = got[key][m.next.token]
		}
		for _, path := range m.erasable {
			if p.leaves[path].Type != nil && got[key][path] == 0 && len(p.unknown(m.rows[key])) > 0 {
				row[path] = 0
			}
		}
	}
	if m.sharesFilled(p) { // It may see a row before or after the migration.
		for _, rows := range []map[int]fields{want, got} {
			for key, row := range rows {
				if row[m.next.fills] >= filling(key) {
					row[m.next.fills] -= filling(key)
				}
			}
		}
	}
	require.Equal(m.t, want, got)
}

// sharesFilled reports whether a program lacks the migration, but has its field.
func (m *modelRun) sharesFilled(p *modelProgram) bool {
	return p.fills == "" && p.leaves[m.next.fills].Type != nil
}

// mayReplace reports whether the model knows the outcome of a put that has not read the row. If the put overwrites
// the migration's field, that depends on whether the row has been migrated yet.
func (m *modelRun) mayReplace(p *modelProgram, key int) bool {
	return m.rows[key] == nil || !m.sharesFilled(p)
}

func (m *modelRun) missing(key int) error {
	if m.rows[key] == nil {
		return kv.ErrNotFound
	}
	return nil
}

// read runs a call on the store, in a read-only transaction, or in one that may write.
func (m *modelRun) read(p *modelProgram, what string, call func(*kv.Tx) error) error {
	switch m.random.IntN(4) {
	case 0:
		m.note("%s %s in Read", p.name, what)
		return kv.Read(m.ctx, p.db, call)
	case 1:
		m.note("%s %s in Update", p.name, what)
		return kv.Update(m.ctx, p.db, call)
	}
	m.note("%s %s", p.name, what)
	return call(nil)
}

func (m *modelRun) get(p *modelProgram, key int) {
	var got fields
	err := m.read(p, fmt.Sprint("gets ", key), func(tx *kv.Tx) (err error) {
		got, err = p.get(m.ctx, p.db, tx, key)
		return err
	})
	if m.answered(p, err, m.missing(key)) {
		m.checkRows(p, map[int]fields{key: m.view(p, "", 0)[key]}, map[int]fields{key: got})
		m.learnTokens(map[int]fields{key: got})
	}
}

func (m *modelRun) scan(p *modelProgram, _ int) { m.checkQuery(p, p.all, "", 0) }

// query looks for a row's value in one of the indexes.
func (m *modelRun) query(p *modelProgram, key int) {
	if indexed := slices.Sorted(maps.Keys(p.where)); len(indexed) > 0 {
		field := indexed[m.random.IntN(len(indexed))]
		number := m.rows[key][field]
		m.checkQuery(p, p.where[field](number), field, number)
	}
}

func (m *modelRun) checkQuery(p *modelProgram, q parcelQuery, field string, number int) {
	want := m.view(p, field, number)
	what := fmt.Sprintf("%q = %d", field, number)
	answered := func(err error) bool {
		isRetired := p.retired[field] && errors.Is(err, table.ErrNotBuilt)
		return !isRetired && m.answered(p, err, nil)
	}
	if m.random.IntN(4) == 0 {
		m.note("%s counts %s", p.name, what)
		count, err := q.count(m.ctx, p.db)
		if answered(err) {
			require.Equal(m.t, len(want), count)
		}
		return
	}
	var level kv.ReadLevel
	if m.random.IntN(4) == 0 {
		level = kv.Local // The only replica has every write.
		what += " locally"
	}
	var got map[int]fields
	err := m.read(p, "queries "+what, func(tx *kv.Tx) (err error) {
		got, err = q.rows(m.ctx, p.db, tx, level)
		return err
	})
	if level == kv.Local && errors.Is(err, table.ErrNotBuilt) { // A stale read builds no index.
		return
	}
	if !answered(err) {
		return
	}
	m.checkRows(p, want, got)
	if level != kv.Local { // A stale read migrates in memory.
		m.learnTokens(got)
	}
}

func (m *modelRun) checkAll(p *modelProgram) {
	m.note("%s checks everything", p.name)
	got, err := p.all.rows(m.ctx, p.db, nil, kv.Linearizable)
	require.NoError(m.t, err)
	m.checkRows(p, m.view(p, "", 0), got)
	m.learnTokens(got)
	for _, field := range slices.Sorted(maps.Keys(p.where)) {
		if p.retired[field] {
			continue
		}
		for _, key := range slices.Sorted(maps.Keys(m.rows)) {
			number := m.rows[key][field]
			got, err := p.where[field](number).rows(m.ctx, p.db, nil, kv.Linearizable)
			require.NoError(m.t, err)
			m.checkRows(p, m.view(p, field, number), got)
		}
		require.NoError(m.t, p.verify[field](m.ctx, p.db))
	}
}

// drawRow returns a row with an Email of its own.
func (m *modelRun) drawRow(p *modelProgram, verb string, key int) fields {
	row := fields{}
	for _, path := range p.paths() {
		row[path] = 1 + m.random.IntN(3)
	}
	m.emails++
	row["Email"] = m.emails
	row["City"] = m.drawCity(p, key)
	if p.derives && m.random.IntN(2) == 0 {
		row[p.fills] = p.result(key, row)
	}
	m.note("%s %s %d: %v", p.name, verb, key, row)
	return row
}

// wrote applies a put, and reports whether it has succeeded.
func (m *modelRun) wrote(p *modelProgram, key int, row fields, err, want error) bool {
	m.t.Helper()
	if !p.canChange(p.unknown(m.rows[key])) && errors.As(err, new(*kv.InvalidError)) {
		m.drawn[refusedGobPut] = true
		return false
	}
	if !m.answered(p, err, want) {
		return false
	}
	require.False(m.t, p.isUnusable(), "the other version can't read what this one wrote")
	require.False(m.t, p.mistake != "" && m.rows[key] == nil, "the row may or may not need the dropped migration")
	m.store(p, key, row)
	return true
}

func (m *modelRun) put(p *modelProgram, key int) {
	if !m.mayReplace(p, key) {
		m.update(p, key)
		return
	}
	row := m.drawRow(p, "puts", key)
	m.wrote(p, key, row, p.put(m.ctx, p.db, key, row, table.PutOptions{}), nil)
}

func (m *modelRun) load(p *modelProgram, key int) {
	if !m.mayReplace(p, key) {
		m.update(p, key)
		return
	}
	row := m.drawRow(p, "loads", key)
	m.wrote(p, key, row, p.load(m.ctx, p.db, key, row, table.PutOptions{}), nil)
}

// update reads a row, and puts it back with another City.
func (m *modelRun) update(p *modelProgram, key int) {
	city := m.drawCity(p, key)
	m.note("%s updates %d: City %d", p.name, key, city)
	err := kv.Update(m.ctx, p.db, func(tx *kv.Tx) error {
		row, err := p.get(m.ctx, p.db, tx, key)
		if err != nil {
			return err
		}
		row["City"] = city
		p.putAll(tx, key, row)
		return nil
	})
	m.wrote(p, key, fields{"City": city}, err, m.missing(key))
}

func (m *modelRun) create(p *modelProgram, key int) {
	row := m.drawRow(p, "creates", key)
	var want error
	if m.rows[key] != nil {
		want = table.ErrExists
	}
	m.wrote(p, key, row, kv.Update(m.ctx, p.db, func(tx *kv.Tx) error { return p.create(tx, key, row) }), want)
}

// duplicate gives a new row the Email of another, if the program has the unique index.
func (m *modelRun) duplicate(p *modelProgram, key int) {
	if p.indexes["Email"].Unique && m.rows[key] != nil {
		m.note("%s duplicates %d", p.name, key)
		err := p.put(m.ctx, p.db, modelKeys, fields{"Email": m.rows[key]["Email"]}, table.PutOptions{})
		m.answered(p, err, table.ErrDuplicate)
	}
}
