package archive

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/raft"
)

var errKilled = errors.New("killed")

// racer is the storage of one writer. It waits for its turn before it stores a manifest, and again after that.
type racer struct {
	*memory
	// turn lets the writer continue. paused reports that it waits again, and is closed at its end.
	turn, paused chan struct{}
	// dies makes all changes fail once the writer has stored a manifest.
	dies, dead bool
	archive    *Archive
	result     Result
	err        error
	// stored is the writer's last manifest. outbid means that it has won although a higher name was reserved.
	stored string
	outbid bool
}

func (r *racer) pause() {
	r.paused <- struct{}{}
	<-r.turn
}

func (r *racer) Put(ctx context.Context, name string, data []byte) error {
	if r.dead {
		return errKilled
	}
	if manifestName.MatchString(name) {
		r.pause()
		defer r.pause()
		r.dead = r.dies
		r.stored = name
	}
	if name == latestFile {
		found, err := New(r.memory, Options{}).listCommits(ctx)
		if err != nil {
			return err
		}
		r.outbid = found.highestReserved() > r.stored
	}
	return r.memory.Put(ctx, name, data)
}

func (r *racer) Delete(ctx context.Context, name string) error {
	if r.dead {
		return errKilled
	}
	return r.memory.Delete(ctx, name)
}

// step gives the writer one turn, and reports whether it needs another.
func (r *racer) step() bool {
	r.turn <- struct{}{}
	_, running := <-r.paused
	return running
}

// startRacer starts a prune if group is 0, and otherwise a backup of that group. It commits as release 0.11 does.
func (f *fixture) startRacer(group raft.GroupID, dies bool, opts BackupOptions) *racer {
	r := &racer{memory: f.disk, dies: dies, turn: make(chan struct{}), paused: make(chan struct{})}
	a := &Archive{storage: unreserved{r}, partBytes: f.partBytes, pageParts: f.pageParts}
	r.archive = a
	go func() {
		defer close(r.paused)
		<-r.turn
		if group == 0 {
			_, r.err = a.Prune(f.t.Context(), 0)
			return
		}
		r.result, r.err = a.Backup(f.t.Context(), holder{f, group}, opts)
	}()
	return r
}

// race runs a prune (p) and backups of the groups "kv" (k) and "log" (l). They take the given turns, and then finish
// one after the other. The archive must be intact, and have every backup that has reported success. The upgraded
// ones use reservations. If another one succeeds below a reservation, its backup may be hidden until the next one.
func (f *fixture) race(turns, dying, upgraded string, opts BackupOptions) {
	const writers = "pkl"
	f.t.Logf("turns %q, dying %q, upgraded %q", turns, dying, upgraded)
	f.backup(BackupOptions{})
	f.write(1)
	f.backup(BackupOptions{Full: true})
	racers := map[rune]*racer{}
	for group, letter := range writers {
		racers[letter] = f.startRacer(raft.GroupID(group), strings.ContainsRune(dying, letter), opts)
		if strings.ContainsRune(upgraded, letter) {
			racers[letter].archive.storage = racers[letter]
		}
	}
	running := maps.Clone(racers)
	for i, letter := range turns + writers {
		for again := true; again && running[letter] != nil; again = i >= len(turns) {
			// Whole minutes hide the random pauses of the writers.
			time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(time.Minute)))
			f.write(1)
			if !running[letter].step() {
				delete(running, letter)
			}
		}
	}
	f.verify()
	restored := f.restore(Target{})
	for letter, r := range racers {
		if !r.dead && !errors.Is(r.err, ErrConflict) {
			require.NoError(f.t, withoutNotHeld(r.err))
		}
		if r.outbid && !strings.ContainsRune(upgraded, letter) {
			continue
		}
		for _, g := range r.result.Groups {
			require.GreaterOrEqual(f.t, restored[g.Name].to, int(g.Index), g.Name)
		}
	}
	f.backup(BackupOptions{})
	f.requireCurrent()
}

func TestRacingWritersKeepEverySuccessfulBackup(t *testing.T) {
	withSeeds(t, tier.Pick[uint64](40, 2000), func(_ *testing.T, f *fixture, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 0))
		letters := []string{"p", "k", "l", "", "", ""}
		var turns strings.Builder
		for i := range 12 {
			turns.WriteString(strings.Repeat(letters[random.IntN(3)], 1+random.IntN(1+i/4)))
		}
		upgraded := []string{"", "p", "k", "pk", "kl", "pkl"}[seed/2%6]
		f.race(turns.String(), letters[random.IntN(len(letters))], upgraded, BackupOptions{SkipCheck: seed%2 == 0})
	})
}

func TestABackupDoesNotStartOverFromAPruneThatMissedAnother(t *testing.T) {
	withFixture(t, func(_ *testing.T, f *fixture) { f.race("klpllpkkkk", "", "", BackupOptions{}) })
}

func TestABackupDoesNotRelyOnEntriesInAManifestThatHasLost(t *testing.T) {
	withFixture(t, func(_ *testing.T, f *fixture) { f.race("klkpllppkklpllpk", "", "", BackupOptions{SkipCheck: true}) })
}

func TestABackupDoesNotTakeOverPrunedFilesFromARival(t *testing.T) {
	withFixture(t, func(_ *testing.T, f *fixture) { f.race("klppplkkkk", "l", "", BackupOptions{SkipCheck: true}) })
}

func TestTheNextBackupRepairsOneThatIgnoredAReservation(t *testing.T) {
	withFixture(t, func(_ *testing.T, f *fixture) { f.race("pkplpllpkkllkklk", "", "pk", BackupOptions{}) })
}
