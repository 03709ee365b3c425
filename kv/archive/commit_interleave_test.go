package archive

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/raft"
)

// stepper is the storage of one writer. It waits for its turn before each request that takes part in a commit.
type stepper struct {
	*memory
	// turn lets the writer continue, and kills it if it is closed. paused is closed at the writer's end.
	turn, paused chan struct{}
	dead         bool
	// storing is set while it waits for a Put.
	storing bool
	// next is the name in the request for which it waits.
	next string
	// reported are the groups of its successful backups.
	reported []GroupResult
}

func (s *stepper) await(name string) error {
	if !s.dead && !strings.HasPrefix(name, dataDir) {
		s.next = name
		s.paused <- struct{}{}
		_, alive := <-s.turn
		s.dead = !alive
	}
	if s.dead {
		return errKilled
	}
	return nil
}

func (s *stepper) Put(ctx context.Context, name string, data []byte) error {
	s.storing = true
	defer func() { s.storing = false }()
	if err := s.await(name); err != nil {
		return err
	}
	return s.memory.Put(ctx, name, data)
}

func (s *stepper) Get(ctx context.Context, name string) ([]byte, error) {
	if name == latestFile {
		if err := s.await(name); err != nil {
			return nil, err
		}
	}
	return s.memory.Get(ctx, name)
}

func (s *stepper) List(ctx context.Context, dir string) ([]string, error) {
	if err := s.await(dir); err != nil {
		return nil, err
	}
	return s.memory.List(ctx, dir)
}

func (s *stepper) Delete(ctx context.Context, name string) error {
	if !strings.HasPrefix(name, dataDir) {
		if err := s.await(name); err != nil {
			return err
		}
	}
	return s.memory.Delete(ctx, name)
}

// startStepper starts prunes if group is 0, and otherwise backups of that group.
func (f *fixture) startStepper(group raft.GroupID, calls int) *stepper {
	return f.startStepperWith(group, calls, BackupOptions{})
}

func (f *fixture) startStepperWith(group raft.GroupID, calls int, opts BackupOptions) *stepper {
	opts.SkipCheck = true
	s := &stepper{memory: f.disk, turn: make(chan struct{}), paused: make(chan struct{})}
	a := &Archive{storage: s, partBytes: f.partBytes, pageParts: f.pageParts}
	go func() {
		defer close(s.paused)
		for range calls {
			if group == 0 {
				_, _ = a.Prune(f.t.Context(), 0)
				continue
			}
			result, _ := a.Backup(f.t.Context(), holder{f, group}, opts)
			s.reported = append(s.reported, result.Groups...)
		}
	}()
	<-s.paused
	return s
}

// A prune and two or three backups take turns at their requests. Any of them may stall for good, so the archive must
// have each successful backup after every step.
func TestABackupThatReportsSuccessIsInTheArchiveInEveryOrder(t *testing.T) {
	withSeeds(t, tier.Pick[uint64](150, 5000), func(t *testing.T, f *fixture, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 0))
		f.backup(BackupOptions{})
		f.write(1)
		f.backup(BackupOptions{Full: true})
		var writers []*stepper
		for _, group := range []raft.GroupID{0, 1, 2, 1}[:3+seed%2] {
			writers = append(writers, f.startStepper(group, 1+random.IntN(3)))
		}
		f.interleave(random, writers)
	})
}

// The same holds with two prunes, new copies, clocks that differ, and files that are old enough for a sweep.
func TestPrunesRemoveNoNeededFileInAnyOrder(t *testing.T) {
	withSeeds(t, tier.Pick[uint64](40, 2000), func(t *testing.T, f *fixture, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 0))
		f.addExpired()
		if random.IntN(2) == 0 {
			f.commitFromFastClock()
		}
		if random.IntN(2) == 0 {
			time.Sleep(3 * maxRun)
		}
		options := []BackupOptions{{}, {Full: true}, {SnapshotEvery: time.Second}}
		var writers []*stepper
		for _, group := range []raft.GroupID{0, 1, 1, 0, 2}[:3+seed%3] {
			writers = append(writers, f.startStepperWith(group, 1+random.IntN(3), options[random.IntN(len(options))]))
		}
		f.interleave(random, writers)
	})
}

// interleave gives the writers random turns, and kills those that have not finished by then.
func (f *fixture) interleave(random *rand.Rand, writers []*stepper) {
	running := slices.Clone(writers)
	defer func() {
		for _, w := range running {
			close(w.turn)
			<-w.paused
		}
	}()
	for turns := 0; turns < 30 && len(running) > 0; turns++ {
		i := random.IntN(len(running))
		// Whole minutes hide the random pauses of the writers.
		time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(time.Minute)))
		f.write(1)
		for w := running[i]; ; {
			more := w.step()
			f.requireReported(writers)
			if !more {
				running = slices.Delete(running, i, i+1)
				break
			}
			// Most races need a slow Put.
			if random.IntN(16) == 0 || (w.storing && random.IntN(2) == 0) {
				break
			}
		}
	}
	f.verify()
}

func (f *fixture) requireReported(writers []*stepper) {
	l, err := f.load(f.t.Context())
	require.NoError(f.t, err)
	for name := range l.listed() {
		_, err := f.disk.Get(f.t.Context(), name)
		require.NoError(f.t, err, name)
	}
	for _, w := range writers {
		for _, g := range w.reported {
			archived := last(l.owner().group(f.group(g.Name).ID).Chains).End.Index
			require.GreaterOrEqual(f.t, archived, g.Index, g.Name)
		}
	}
}

func TestABackupSucceedsOnlyAboveAllReservations(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.increments(1)
		earlier := f.disk.files[latestFile]
		prune, err := f.load(t.Context())
		require.NoError(t, err)
		prune.Generation++
		prune.Sequence++
		f.disk.files[prune.name()+reservedSuffix] = nil
		f.increments(1)

		// The prune stores its manifest and dies, and a slow writer replaces "latest".
		require.NoError(t, f.putManifest(t.Context(), prune.name(), prune.manifest))
		f.disk.files[latestFile] = earlier
		f.requireCurrent()
	})
}
