package archive

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

// copiedTo returns a manifest whose groups 1, 2, ... end at the given entries, which are also their times.
func copiedTo(ends ...raft.Index) *manifest {
	s := &series{Lineage: []string{"a"}, Until: 1}
	for i, end := range ends {
		s.Groups = append(s.Groups, &groupHistory{
			Group:  Group{ID: raft.GroupID(i + 1), Name: string(rune('a' + i)), SegmentSize: 1},
			Chains: []*chain{{Checkpoints: []checkpoint{{}}, End: tip{Index: end}, Until: int64(end)}},
		})
	}
	m := numbered(0, 1)
	m.Series = []*series{s}
	return m
}

func TestAWriterStartsOverWithTheFurthestCopyOfEachGroup(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		lower := copiedTo(9, 3, 5, 7)
		lower.Series[0].group(3).Chains[0].Until++
		higher := copiedTo(5, 5, 5)
		higher.Sequence++
		higher.Series[0].group(1).DroppedAt = 20
		f.storeManifests(lower, lower, higher)
		l, err := f.loadConcurrent(t.Context(), numbered(0, 0).name(), []string{lower.name(), higher.name()})
		require.NoError(t, err)

		want := copiedTo(9, 5, 5, 7).Series[0]
		want.group(3).Chains[0].Until++
		want.group(1).DroppedAt = 20
		require.Equal(t, want, l.Series[0])
	})
}

func TestAnUnrelatedHistoryIsNotAbsorbed(t *testing.T) {
	for name, change := range map[string]func(*series){
		"unconfirmed":      func(s *series) { s.Unconfirmed = true },
		"another cluster":  func(s *series) { s.Lineage = []string{"x"} },
		"another timeline": func(s *series) { s.Timeline++ },
	} {
		other := copiedTo(9)
		change(other.Series[0])
		m := copiedTo(5)
		m.absorb(other)
		require.Equal(t, copiedTo(5), m, name)
	}
}

func newMerger() *run { return (&backup{Archive: New(&memory{}, Options{})}).newRun(nil) }

func TestAMergeKeepsWhatBothWritersHaveLearned(t *testing.T) {
	mine := copiedTo(8, 5, 5)
	mine.Series[0].group(3).DroppedAt = 6
	theirs := copiedTo(5, 9, 5)
	require.True(t, newMerger().merge(copiedTo(5, 5, 5), mine, theirs))
	want := copiedTo(8, 9, 5)
	want.Series[0].group(3).DroppedAt = 6
	want.Series[0].Until = 8
	require.Equal(t, want, theirs)

	mine.Series[0].Missing = []Group{{ID: 4}}
	require.True(t, newMerger().merge(copiedTo(5, 5, 5), mine, theirs))
	require.Equal(t, mine.Series[0].Missing, theirs.Series[0].Missing)
}

func TestAMergeRefusesAConflictingManifest(t *testing.T) {
	for name, change := range map[string]func(*manifest){
		"the same group":  func(m *manifest) { *m = *copiedTo(9) },
		"encrypted":       func(m *manifest) { m.Encrypted = true },
		"another cluster": func(m *manifest) { m.Series[0].Lineage = []string{"x"} },
		"taken over":      func(m *manifest) { m.Series = append(m.Series, &series{Timeline: 5}) },
	} {
		theirs := copiedTo(5)
		change(theirs)
		require.False(t, newMerger().merge(copiedTo(5), copiedTo(8), theirs), name)
	}
}

func TestRepeatedMergesAddAnUnconfirmedBackupOnce(t *testing.T) {
	mine := copiedTo(5)
	mine.Series = append(mine.Series, copiedTo(8).Series[0])
	mine.Series[1].Unconfirmed = true
	theirs := copiedTo(5)
	for range 2 {
		require.True(t, newMerger().merge(copiedTo(5), mine, theirs))
		require.Equal(t, mine, theirs)
	}
}

// closingHolder is a closing node that lacks the last entry of the group "kv". It calls loaded once its backup has
// loaded a manifest.
type closingHolder struct {
	*fixture
	loaded func()
}

func (h closingHolder) Describe(ctx context.Context) (Cluster, error) {
	h.loaded()
	c, err := lagging{h.fixture}.Describe(ctx)
	c.Groups[1].Err = ErrNotHeld
	return c, err
}

func TestALastBackupDoesNotRelyOnEntriesInAManifestThatHasLost(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.backup(BackupOptions{})
		f.write(2)
		f.restart()
		winner := f.startRacer(f.log.ID, false, BackupOptions{})
		winner.step()
		time.Sleep(time.Second) // The later run has the higher name.
		loser := f.startRacer(f.store.ID, true, BackupOptions{})
		loser.step()
		winner.step()
		// The loser stores its manifest between the winner's listing and its Put of "latest".
		var result Result
		var err error
		resume := make(chan struct{})
		f.disk.at(2, func() error {
			for loser.step() {
			}
			loaded := sync.OnceFunc(func() { resume <- struct{}{}; <-resume })
			go func() {
				defer close(resume)
				result, err = f.Backup(t.Context(), closingHolder{f, loaded}, BackupOptions{SkipCheck: true})
			}()
			<-resume
			return nil
		})
		for winner.step() {
		}
		resume <- struct{}{}
		<-resume
		require.NoError(t, withoutNotHeld(err))
		require.EqualValues(t, 6, result.Groups[0].Index)
		require.Equal(t, 6, f.restore(Target{})["kv"].to)
	})
}

// slowCommits takes a second to store a manifest, and counts them.
type slowCommits struct {
	*memory
	count *atomic.Int64
}

func (s slowCommits) Put(ctx context.Context, name string, data []byte) error {
	if strings.HasPrefix(name, manifestDir) {
		s.count.Add(1)
		time.Sleep(time.Second / 2)
		defer time.Sleep(time.Second / 2)
	}
	return s.memory.Put(ctx, name, data)
}

func TestWritersThatCommitTogetherOnASlowStorageSoonTakeTurns(t *testing.T) {
	const rounds = 40
	var commits atomic.Int64
	for range rounds {
		withFixture(t, func(t *testing.T, f *fixture) {
			f.backup(BackupOptions{})
			f.write(1)
			var writers sync.WaitGroup
			for _, g := range f.groups {
				a := &Archive{storage: slowCommits{f.disk, &commits}, partBytes: f.partBytes, pageParts: f.pageParts}
				writers.Go(func() {
					_, err := a.Backup(t.Context(), holder{f, g.ID}, BackupOptions{SkipCheck: true})
					assert.NoError(t, withoutNotHeld(err))
				})
			}
			writers.Wait()
			restored := f.restore(Target{})
			require.Equal(t, 6, restored["kv"].to)
			require.Equal(t, 6, restored["log"].to)
		})
	}
	require.Less(t, commits.Load(), int64(12*rounds), "the random pauses lead to 7 commits a round on average")
}
