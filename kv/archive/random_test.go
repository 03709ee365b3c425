package archive

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
)

var firstSeed = flag.Uint64("seed", tier.Seed(), "the first seed of the randomized tests")

// drill is an archive under random events.
type drill struct {
	*fixture
	random *rand.Rand
	// harmed is set once files were lost. Until then, each time in the retention period must be restorable.
	harmed bool
	// backups are the store's lengths at the times of the backups.
	backups map[time.Time]int
}

const drillKeep = 6 * time.Hour

// withSeeds runs a test with a new archive for each seed.
func withSeeds(t *testing.T, seeds uint64, test func(*testing.T, *fixture, uint64)) {
	for seed := *firstSeed; seed < *firstSeed+seeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			withFixture(t, func(t *testing.T, f *fixture) { test(t, f, seed) })
		})
	}
}

func TestASuccessfulBackupRestores(t *testing.T) {
	withSeeds(t, tier.Pick[uint64](6, 200), func(_ *testing.T, f *fixture, seed uint64) {
		d := &drill{fixture: f, random: rand.New(rand.NewPCG(seed, 0)), backups: map[time.Time]int{}}
		events := []func(){d.failOver, d.pruneOld, d.trimLog, d.intrude, d.closeFollower}
		if seed%3 != 0 {
			events = append(events, d.loseFiles, d.loseFiles)
		}
		for range 25 {
			d.backUp()
			time.Sleep(time.Duration(1+d.random.IntN(90)) * time.Minute)
			d.write(d.random.IntN(4))
			events[d.random.IntN(len(events))]()
		}
	})
}

func (d *drill) options() BackupOptions {
	return BackupOptions{SnapshotEvery: time.Hour, RenewAfter: drillKeep / 2}
}

func (d *drill) backUp() (alert bool) {
	result := d.backup(d.options())
	d.requireCurrent()
	d.backups[result.Time] = len(d.store.records)
	alert = result.Repaired != "" || len(result.Damage) > 0
	require.True(d.t, d.harmed || !alert, "a false alert: %+v", result)
	return alert
}

// failOver kills the writer in the middle of a backup.
func (d *drill) failOver() {
	calls := d.random.IntN(15)
	d.disk.before = func(string) error {
		calls--
		if calls < 0 {
			return errors.New("killed")
		}
		return nil
	}
	_, err := d.Backup(d.t.Context(), d, d.options())
	d.disk.before = nil
	d.restart()
	if err == nil {
		d.requireCurrent()
	}
}

func (d *drill) pruneOld() {
	d.backUp()
	_, err := d.PruneAs(d.t.Context(), "a", drillKeep)
	require.NoError(d.t, err)
	d.requireCurrent()
	for at, length := range d.backups {
		if !d.harmed && time.Since(at) <= drillKeep {
			require.Equal(d.t, length, d.restore(Target{Time: at})["kv"].to)
		}
	}
}

func (d *drill) trimLog() { d.log.base = len(d.log.records) }

// intrude lets an unrelated cluster, a trial restore and a rehearsal use the archive.
func (d *drill) intrude() {
	own := d.cluster
	files := maps.Clone(d.disk.files)
	for _, other := range []Cluster{
		{Name: own.Name, Lineage: []string{"x"}},
		{Name: own.Name, Lineage: []string{"b", "a"}, Timeline: 5},
		{Name: own.Name, Lineage: []string{"r"}, Timeline: 6, Rehearsal: true},
	} {
		d.cluster = other
		d.refuses(BackupOptions{TakeOver: other.Rehearsal}, "another cluster")
		_, err := d.PruneAs(d.t.Context(), other.Lineage[0], 0)
		require.ErrorIs(d.t, err, ErrOtherCluster)
	}
	d.cluster = own
	require.Equal(d.t, files, d.disk.files)
}

// lagging is a closing node without a quorum, which lacks the last entry of each group.
type lagging struct{ *fixture }

func (l lagging) Describe(ctx context.Context) (Cluster, error) {
	c, err := l.fixture.Describe(ctx)
	c.AsOf = time.Unix(0, 0)
	for i := range c.Groups {
		c.Groups[i].Commit--
		c.Groups[i].Revision--
	}
	return c, err
}

func (d *drill) closeFollower() {
	_, err := d.Backup(d.t.Context(), lagging{d.fixture}, BackupOptions{})
	require.NoError(d.t, err)
	require.GreaterOrEqual(d.t, d.restore(Target{})["kv"].to, len(d.store.records)-1)
	_, err = d.readers(Target{Time: time.Now()})
	require.ErrorIs(d.t, err, ErrOutOfRange)
}

func (d *drill) loseFiles() {
	d.harmed = true
	// Each run has random names. So the files are chosen by their time and size, which the seed determines.
	salt := d.random.Uint64()
	for _, name := range slices.Collect(maps.Keys(d.disk.files)) {
		started, _ := runStart(name)
		choice := rand.New(rand.NewPCG(salt, uint64(started)+uint64(len(d.disk.files[name])))).IntN(12)
		switch {
		case salt%8 == 0 || choice == 0 && started != 0:
			harms["remove"](d.disk.files, name)
		case choice == 1:
			harms["empty"](d.disk.files, name)
		}
	}
	readers, err := d.readers(Target{})
	for _, r := range readers {
		err = errors.Join(err, r.readAll(d.t.Context()))
	}
	require.True(d.t, d.backUp() || err == nil, "no alert for: %v", err)
	require.False(d.t, d.backUp(), "the alert repeats")
}
