package undo_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/undo"
)

const stepKeys = paging.DeleteStepKeys

// sizes returns the numbers of keys of the listed deletes.
func (f *fixture) sizes(minKeys uint64) (sizes []int) {
	found, _ := f.deletes(undo.DeletesOptions{MinKeys: minKeys})
	for _, d := range found.Deletes {
		sizes = append(sizes, int(d.Keys))
	}
	return sizes
}

// deleteNumbers deletes the keys of fill with the numbers in [from, to).
func (f *fixture) deleteNumbers(prefix string, from, to int) {
	_, err := f.store.DeleteRange(f.ctx, fmt.Appendf(nil, "%s%05d", prefix, from), fmt.Appendf(nil, "%s%05d", prefix, to))
	require.NoError(f.t, err)
}

func TestConcurrentLargeDeletesAreOneLineEach(t *testing.T) {
	run(t, 2, nil, func(t *testing.T, f *fixture) {
		session, err := coord.NewSession(f.ctx, f.Client(), coord.SessionOptions{})
		require.NoError(t, err)
		defer session.Close(f.ctx)
		dbs := []kv.DB{f.store, f.Client(), f.Host(1).DB("kv"), session}
		want := []int{17 * stepKeys, 18_000, 19_000, kvlimit.MaxTxnVisits + 1}
		for i, keys := range want {
			f.fill(fmt.Sprintf("app/%d/", i), keys)
		}
		f.fill("app/sessions/", 200)
		var deleting sync.WaitGroup
		for i, db := range dbs {
			deleting.Go(func() {
				_, err := db.DeletePrefix(f.ctx, fmt.Appendf(nil, "app/%d/", i))
				assert.NoError(t, err)
			})
		}
		for i := range 200 {
			f.write(fmt.Sprintf("app/sessions/%05d", i))
		}
		deleting.Wait()
		require.ElementsMatch(t, want, f.sizes(201))
	})
}

func TestAdjacentDeletesAreSeparateLines(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		f.fill("app/1", 17*stepKeys)
		f.fill("app/2", kvlimit.MaxDeleteKeys)
		f.fill("app/3", 34_200)
		for _, prefix := range []string{"app/1", "app/2"} {
			_, err := f.store.DeletePrefix(f.ctx, []byte(prefix))
			require.NoError(t, err)
		}
		bounds := []int{0, 17_000, 34_000, 34_100, 34_200}
		for i, to := range bounds[1:] {
			f.deleteNumbers("app/3", bounds[i], to)
		}
		require.Equal(t, []int{17 * stepKeys, kvlimit.MaxDeleteKeys, 17_000, 17_000, 100, 100}, f.sizes(0))
	})
}

func TestADeleteIsOneLineAlthoughOthersChangeItsSteps(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		f.fill("a/", 7*stepKeys)
		// Others take a part of the first three steps, and all of the fifth.
		for i, taken := range []string{"a/001", "a/01021", "a/021 a/022", "", "a/04 a/050 a/051", "", ""} {
			if taken != "" {
				f.write(taken)
			}
			if i == 3 {
				time.Sleep(time.Minute)
			}
			f.deleteNumbers("a/", i*stepKeys, (i+1)*stepKeys)
		}
		require.Equal(t, []int{100, 7*stepKeys - 1417, 200, 1116}, f.sizes(0))
	})
}

// largerWrites is shortLog with room for the transactions of fill.
func largerWrites(g *kv.GroupOptions) {
	shortLog(g)
	g.SegmentSize = 1 << 18
}

func TestInterleavedDeletesAreFollowedFromASnapshotIntoTheLog(t *testing.T) {
	run(t, 1, largerWrites, func(t *testing.T, f *fixture) {
		const keys = 5*stepKeys + 500
		f.fill("x/a/", keys)
		f.fill("x/b/", keys)
		f.fill("x/c/", 6)
		for i := range 6 {
			if i == 4 {
				f.trimLog()
			}
			f.deleteNumbers("x/a/", i*stepKeys, (i+1)*stepKeys)
			f.write(fmt.Sprintf("x/c/%05d", i))
			f.deleteNumbers("x/b/", i*stepKeys, (i+1)*stepKeys)
		}
		require.Equal(t, []int{keys, keys}, f.sizes(0))
		f.trimLog()
		require.Equal(t, []int{keys, keys}, f.sizes(0))
	})
}

func TestSinceDoesNotCutADeleteInTwo(t *testing.T) {
	for _, start := range []string{"log", "snapshot"} {
		t.Run(start, func(t *testing.T) {
			run(t, 1, largerWrites, func(t *testing.T, f *fixture) {
				const keys = 2*stepKeys + 5
				backups := archive.New(archive.Dir(t.TempDir()), archive.Options{})
				backUp := func() {
					_, err := f.Host(0).Backup(f.ctx, backups, archive.BackupOptions{})
					require.NoError(t, err)
				}
				f.fill("earlier/", 30)
				f.deleteNumbers("earlier/", 0, 30)
				before := f.fill("a/", keys)
				f.deleteNumbers("a/", 0, stepKeys)
				if start == "snapshot" {
					f.trimLog()
				}
				from := f.write("other=1") + 1
				backUp()
				time.Sleep(time.Second)
				since := time.Now()
				f.deleteNumbers("a/", stepKeys, 2*stepKeys)
				f.deleteNumbers("a/", 2*stepKeys, keys)
				backUp()
				for _, source := range []*archive.Archive{nil, backups} {
					found, lines := f.deletes(undo.DeletesOptions{Since: since, Archive: source})
					require.Equal(t, []string{line(before+1, from+1, keys, "a/0")}, lines)
					require.Equal(t, from, found.From)
					found, _ = f.deletes(undo.DeletesOptions{Since: time.Now().Add(time.Second), Archive: source})
					require.Zero(t, found)
				}
			})
		})
	}
}

func TestWhatOthersDoBetweenTwoStepsDoesNotSplitADelete(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile  func(*fixture)
		lost       int
		inSnapshot bool
	}{
		"writes behind it":     {func(f *fixture) { f.fill("a/01020/", 100) }, 0, true},
		"deletes its next key": {func(f *fixture) { f.write("a/01021") }, 1, false},
		"deletes many keys":    {func(f *fixture) { f.write("a/015 a/02500") }, 101, true},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 1, largerWrites, func(t *testing.T, f *fixture) {
				const keys = 3*stepKeys + 500
				f.fill("a/", keys)
				f.deleteNumbers("a/", 0, stepKeys)
				c.meanwhile(f)
				for i := 1; i < 4; i++ {
					f.deleteNumbers("a/", i*stepKeys, (i+1)*stepKeys)
				}
				if c.inSnapshot {
					f.trimLog()
				}
				require.Equal(t, []int{keys - c.lost}, f.sizes(200))
			})
		})
	}
}

func TestARepeatedCallContinuesADeleteUnlessItComesMuchLater(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		f.fill("a/", 3*stepKeys)
		f.deleteNumbers("a/", 0, stepKeys)
		f.deleteNumbers("a/", 0, 2*stepKeys)
		time.Sleep(time.Minute)
		f.deleteNumbers("a/", 0, 3*stepKeys)
		require.Equal(t, []int{2 * stepKeys, stepKeys}, f.sizes(0))
	})
}
