package clients

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/backup"
	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

func TestTableLevelsUnderFaults(t *testing.T) {
	situations := append(levelSituations(), "stale read", "Local read without a majority",
		"Local read after a restart without a majority", "backup restored over the table",
		"weak query of an index to rebuild")
	runSeeds(t, func(r *run) {
		if r.seed%4 < 2 {
			r.enableLeaderLeases()
		}
		w := r.startLevels()
		r.nodeFaults = append(slices.Clone(nodeFaults), w.cutOff, w.cutOff, w.restartCutOff, w.restartCutOff)
		r.startEmbedded("restorer", w.restoreOverTable)
	}, situations)
}

// The cluster has one node, which is replaced by its last backup again and again while the programs keep running.
func TestTableLevelsAcrossRestores(t *testing.T) {
	situations := append(levelSituations(), "weak read of a restored store", "read at a lost revision refused")
	runClusters(t, defaultSeedCount(), situations, func(r *run) {
		c := &restorable{t: r.t}
		c.Cluster = r.newCluster(1, c.configure)
		c.link = c.Link()
		r.cluster = c.Cluster
		r.simulate(func(r *run) {
			r.startLevels()
			b := &clusterBackup{restorable: c}
			b.take(r)
			r.nodeFaults = []fault{crash, restart, b.take, b.take, b.replace, b.replace}
			r.lastingFaults = []fault{b.replace}
		})
	})
}

// levelSituations returns the situations that must occur in a long run of either test.
func levelSituations() []string {
	situations := []string{
		"weak query during its index's build", "weak read during a migration", "weak query with many pending rows",
		"weak get of a row after its deadline", "weak read by a new process", "weak read before its own migration",
	}
	for _, level := range levelNames {
		for _, f := range []form{formGet, formRows, formFirst, formCount, formPage, "ReadAt"} {
			situations = append(situations, fmt.Sprint(f, " at ", level))
		}
	}
	return situations
}

var levelNames = []string{"Linearizable", "Lease", "MaxStaleness", "AtLeastRevision", "AtLeastIndex", "Local"}

// levels adds readers at all levels, and migrations, to the workload on the table.
type levels struct {
	*tables
	// alone is the node that has been cut off from the others, or nil.
	alone atomic.Pointer[aloneNode]
	// migrations is the number of migrations that have finished.
	migrations atomic.Int64
}

type aloneNode struct {
	store     *kv.Store
	restarted bool
}

func (r *run) startLevels() *levels {
	// Only the larger table can have so many pending rows that a linearizable query indexes them.
	w := &levels{tables: r.startTables(pick(r.random, 12, 32))}
	for i := range 4 {
		program := r.declarePeople("city", "email", "tag")
		r.startEmbedded(fmt.Sprint("embedded reader ", i), func(a *actor) {
			w.read(a, program, r.cluster.Store(a.random.IntN(r.cluster.Size())))
		})
	}
	for i := range 2 {
		program := r.declarePeople("city", "email", "tag")
		r.start(fmt.Sprint("remote reader ", i), func(a *actor) { w.read(a, program, a.client) })
	}
	r.start("outdated loader", w.loadAndRead)
	r.start("migrator", func(a *actor) {
		if w.migrate(a, min(w.migrations.Load()+1, maxMigrations)) {
			w.migrations.Add(1)
			a.progressed()
			a.pause(3 * time.Second)
		}
	})
	return w
}

// enableLeaderLeases restarts the nodes with leases, without which the level Lease is Linearizable.
func (r *run) enableLeaderLeases() {
	r.reconfigure = func(_ int, opts *kv.HostOptions) { opts.Groups[0].Lease = 400 * time.Millisecond }
	for i := range r.cluster.Size() {
		r.cluster.Stop(i)
	}
	for i := range r.cluster.Size() {
		r.cluster.Restart(i)
	}
	time.Sleep(2 * time.Second) // The leader hears from all nodes, which raising the format needs.
}

// read reads the table at a random level, with one call or in a transaction.
func (w *levels) read(a *actor, p people, db model.DB) {
	ctx, cancel := a.embeddedContext()
	defer cancel()
	store, _ := db.(*kv.Store)
	alone := w.alone.Load()
	read, levelName := w.drawLevel(a, store)
	isNew := a.random.IntN(3) == 0
	if isNew {
		p = a.declarePeople("city", "email", "tag") // It knows nothing about the store yet.
	}
	if isNew && a.random.IntN(2) == 0 {
		version := min(max(1, w.migrations.Load()+pick[int64](a.random, 0, 0, 1)), maxMigrations)
		read.migration = migrationName(version)
		// A reader migrates rows in memory too, and the history has only the stored ones.
		p.migrateTo(version, leaveAsItIs)
	}
	lost := levelName == "AtLeastRevision" && w.history.isLost(read.oldest)
	// Tables take other paths for a wrapper, so only some reads have one.
	if kvop.AllowsStale(read.level) && a.random.IntN(2) == 0 {
		db = weakReader{DB: db, ctx: ctx, actor: a, slow: a.random.IntN(2) == 0}
	}
	_, servedBefore := localRevision(store)
	f, err := w.ask(ctx, a, db, p, &read)
	read.ended = time.Now()
	applied, servedAfter := localRevision(store)
	if servedAfter {
		read.newest = min(read.newest, applied)
	}
	// A Local read needs nothing but its replica. But a slow one can meet a fault or its deadline, and an unfinished
	// migration makes it linearizable.
	wrapper, _ := db.(weakReader)
	mustSucceed := read.level == model.Local && servedBefore && servedAfter && !wrapper.slow && read.migration == ""
	switch {
	case errors.Is(err, table.ErrIndexMismatch), errors.Is(err, table.ErrEncodingMismatch):
		a.failf("%s: %v", read.describe(w.began), err)
	case lost && err == nil:
		a.failf("%s succeeded, although a restore has lost that revision", read.describe(w.began))
	case lost && errors.Is(err, model.ErrRestored):
		a.reached.add("read at a lost revision refused")
	case errors.Is(err, table.ErrDuplicate), errors.Is(err, model.ErrCompacted):
		// A pending row can have a duplicate, and a compaction can overtake any read.
	case err != nil && mustSucceed && a.ctx.Err() == nil:
		a.failf("%s failed, although its replica serves keys: %v", read.describe(w.began), err)
	}
	if err != nil {
		return
	}
	w.keep(read)
	a.progressed()
	a.reached.add(fmt.Sprint(f, " at ", levelName))
	if isNew && kvop.AllowsStale(read.level) {
		a.reached.add("weak read by a new process")
	}
	if mustSucceed && alone != nil && alone.store == store && alone == w.alone.Load() {
		a.reached.add("Local read without a majority")
		if alone.restarted {
			a.reached.add("Local read after a restart without a majority")
		}
	}
}

// drawLevel begins a read at a random level, and sets the oldest revision that the level allows. store is nil for a
// remote reader.
func (w *levels) drawLevel(a *actor, store *kv.Store) (read tableRead, name string) {
	read = w.beginRead(a)
	name = pick(a.random, pick(a.random, levelNames...), pick(a.random, levelNames...), "Local")
	switch name {
	case "Lease":
		read.level = model.Lease
	case "MaxStaleness":
		age := pick(a.random, 0, 20*time.Millisecond, 300*time.Millisecond, 3*time.Second)
		read.level = model.MaxStaleness(age)
		read.oldest = w.history.revisionBefore(read.began.Add(-age))
	case "AtLeastRevision":
		read.oldest = w.history.revisionBefore(read.began.Add(-pick(a.random, 0, 0, time.Second, 3*time.Second)))
		read.level = model.AtLeastRevision(read.oldest)
	case "AtLeastIndex":
		// If that replica is down, the position is zero.
		seen, _ := localPosition(a.cluster.Store(a.random.IntN(a.cluster.Size())))
		read.level = model.AtLeastIndex(seen.Applied)
		read.oldest = seen.Revision
	case "Local":
		read.level = model.Local
		read.oldest, _ = localRevision(store)
	}
	return read, name
}

// ask fills in the answers of a read, and returns its form.
func (w *levels) ask(ctx context.Context, a *actor, db model.DB, p people, read *tableRead) (form, error) {
	if a.random.IntN(3) > 0 {
		read.answers = []answer{w.drawAnswer(a, formGet, formGet, formRows, formRows, formFirst, formCount, formPage)}
		return read.answers[0].form, read.answers[0].ask(ctx, db, p, read.level)
	}
	var revision model.Revision
	readAt := pick(a.random, kv.ReadAt, client.ReadAt)
	err := readAt(ctx, db, read.level, func(tx *client.Tx) error {
		read.answers = nil
		for range 1 + a.random.IntN(3) {
			q := w.drawAnswer(a, formGet, formRows, formRows, formFirst, formCount)
			err := q.askIn(tx, p)
			read.answers = append(read.answers, q)
			if err != nil {
				return err
			}
		}
		revision = tx.Revision()
		return nil
	})
	if err == nil {
		// If the level does not allow the revision, this leaves none.
		read.oldest = max(read.oldest, revision)
		read.newest = revision
	}
	return "ReadAt", err
}

// localPosition returns the revision and the index of a replica, unless it serves no reads or store is nil.
func localPosition(store *kv.Store) (_ model.GetResult, serves bool) {
	if store == nil {
		return model.GetResult{}, false
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Millisecond)
	defer cancel()
	result, err := store.GetWith(ctx, []byte("missing"), model.GetOptions{Level: model.Local})
	if !errors.Is(err, model.ErrNotFound) {
		return model.GetResult{}, false
	}
	return result, true
}

func localRevision(store *kv.Store) (_ model.Revision, serves bool) {
	result, serves := localPosition(store)
	return result.Revision, serves
}

// weakReader is the store of a weak read. It reports the writes that a table can make, all of which begin with Txn or
// Grant. If it is slow, the store changes between the requests of one read.
type weakReader struct {
	model.DB
	// ctx is that of the read.
	ctx   context.Context
	actor *actor
	slow  bool
}

func (db weakReader) delay() {
	if db.slow {
		time.Sleep(40 * time.Millisecond)
	}
}

func (db weakReader) GetWith(ctx context.Context, key []byte, opts model.GetOptions) (model.GetResult, error) {
	defer db.delay()
	return db.DB.GetWith(ctx, key, opts)
}

func (db weakReader) Range(ctx context.Context, opts model.RangeOptions) (model.RangeResult, error) {
	defer db.delay()
	return db.DB.Range(ctx, opts)
}

func (db weakReader) Txn(ctx context.Context, txn model.Txn) (model.TxnResult, error) {
	defer db.delay()
	if !txn.ReadOnly() && db.isOwn(ctx) {
		db.actor.failf("a weak read of %s has tried to write", db.actor.name)
	}
	return db.DB.Txn(ctx, txn)
}

func (db weakReader) Grant(ctx context.Context, ttl time.Duration) (model.LeaseID, error) {
	if db.isOwn(ctx) {
		db.actor.failf("a weak read of %s has asked for a lease", db.actor.name)
	}
	return db.DB.Grant(ctx, ttl)
}

// isOwn reports whether a request is the read's. Those of a table that prepares itself don't have its deadline.
func (db weakReader) isOwn(ctx context.Context) bool {
	own, _ := db.ctx.Deadline()
	deadline, _ := ctx.Deadline()
	return deadline.Equal(own)
}

// loadAndRead replaces all rows as a program without indexes, and reads while they are pending. That lasts only until
// the next linearizable query, so the other readers seldom meet it.
func (w *levels) loadAndRead(a *actor) {
	ctx, cancel := a.callContext()
	defer cancel()
	outdated := a.declarePeople()
	const batch = 20 // The 32 rows of the larger table can exceed a segment of the simulated log.
	for first := 0; first < w.keys; first += batch {
		err := client.Update(ctx, a.client, func(tx *client.Tx) error {
			for i := first; i < min(first+batch, w.keys); i++ {
				row := person{ID: a.random.Uint64(), City: pick(a.random, "a", "b"), Email: fmt.Sprint("e", i)}
				outdated.PutWith(tx, fmt.Sprint("p", i), row, table.PutOptions{RemoveTTL: true})
			}
			return nil
		})
		if err != nil {
			return
		}
	}
	for range 4 {
		w.read(a, a.declarePeople("city", "email", "tag"), a.cluster.Store(a.random.IntN(a.cluster.Size())))
	}
	a.pause(8 * time.Second)
}

// maxMigrations is how many migrations the versions have at most.
const maxMigrations = 64

func migrationName(version int64) string { return fmt.Sprint("m", version) }

func leaveAsItIs(string, *person) error { return nil }

// migrateTo declares the migrations up to one, whose function is last.
func (p people) migrateTo(version int64, last func(string, *person) error) {
	for i := int64(1); i < version; i++ {
		p.Migrate(migrationName(i), leaveAsItIs)
	}
	p.Migrate(migrationName(version), last)
}

// migrate runs a migration, and reports whether it has finished. A program that lacks some indexes leaves all rows
// pending in those.
func (w *levels) migrate(a *actor, version int64) bool {
	ctx, cancel := a.callContext()
	defer cancel()
	p := a.declarePeople(pick(a.random, []string{"city"}, []string{"city", "email", "tag"})...)
	p.migrateTo(version, moveToOtherCity)
	opts := table.PrepareOptions{Progress: func(string, int) { a.pause(50 * time.Millisecond) }}
	return table.PrepareWith(ctx, smallTxns{a.client}, opts, p.Table) == nil
}

func moveToOtherCity(_ string, row *person) error {
	row.ID++
	row.City = map[string]string{"a": "b", "b": "a"}[row.City]
	return nil
}

// smallTxns refuses large transactions, so that the migration of a small table takes several revisions.
type smallTxns struct{ model.DB }

func (db smallTxns) Txn(ctx context.Context, txn model.Txn) (model.TxnResult, error) {
	if !txn.ReadOnly() && len(txn.Success) > 32 {
		return model.TxnResult{}, model.ErrTooLarge
	}
	return db.DB.Txn(ctx, txn)
}

// cutOff isolates a node.
func (w *levels) cutOff(r *run) (string, func()) { return w.isolate(r.victim(), false) }

// restartCutOff isolates a node and restarts it, so that no table has read from its store before.
func (w *levels) restartCutOff(r *run) (string, func()) { return w.isolate(r.victim(), true) }

func (w *levels) isolate(i int, restart bool) (string, func()) {
	description := fmt.Sprint("isolate ", w.cluster.ID(i))
	w.cluster.Isolate(i)
	if restart {
		w.cluster.Restart(i)
		description += " and restart it"
	}
	w.alone.Store(&aloneNode{store: w.cluster.Store(i), restarted: restart})
	return description, func() {
		w.alone.Store(nil)
		w.cluster.Heal()
	}
}

// restoreOverTable takes a backup, and later restores it into the running store. That invalidates the indexes.
func (w *levels) restoreOverTable(a *actor) {
	if a.isCalm() {
		a.progressed()
		return
	}
	ctx, cancel := context.WithTimeout(a.ctx, 5*time.Second)
	defer cancel()
	var file bytes.Buffer
	if a.cluster.Store(a.random.IntN(a.cluster.Size())).Backup(ctx, &file) != nil || !a.pause(3*time.Second) {
		return
	}
	w.overwritten.Store(true)
	opts := backup.Options{Overwrite: true, Refused: func(err error) bool { return errors.Is(err, errMayNotRaise) }}
	store := withoutRaise{a.cluster.Store(a.random.IntN(a.cluster.Size()))}
	// The check also accepts a restore that stops halfway.
	if _, err := backup.Restore(ctx, store, &file, opts); err == nil {
		a.reached.add("backup restored over the table")
	}
	a.pause(8 * time.Second)
}

// withoutRaise is the store of a user who may not raise the revision. A raise compacts revisions that the history
// may not have recorded yet.
type withoutRaise struct{ backup.Store }

var errMayNotRaise = errors.New("this user may not raise the revision")

func (withoutRaise) RaiseRevision(context.Context, model.Revision) (model.Revision, error) {
	return 0, errMayNotRaise
}

// clusterBackup is the last backup of a whole cluster. Its methods are faults.
type clusterBackup struct {
	*restorable
	// kept is a revision after which the backup has none.
	kept model.Revision
}

func (b *clusterBackup) take(r *run) (string, func()) {
	if _, serves := localRevision(b.Store(0)); !serves { // A slow stop overlaps with the next fault.
		return "skip a backup of the stopped node", nil
	}
	b.LeaderOf("kv")
	b.backUp()
	time.Sleep(100 * time.Millisecond) // The history records the entries that were not applied yet.
	b.kept = r.history.revision()
	return "back up the cluster", nil
}

func (b *clusterBackup) replace(r *run) (string, func()) {
	// The history must have all that a reader can have seen, also if the node has just restarted.
	time.Sleep(100 * time.Millisecond)
	synctest.Wait()
	b.restore(func() {
		content, err := b.Store(0).Range(r.ctx, model.RangeOptions{Revision: b.floor})
		require.NoError(r.t, err)
		r.history.addRestore(content, b.floor, b.kept)
	})
	return "restore the cluster", nil
}
