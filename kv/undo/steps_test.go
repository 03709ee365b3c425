package undo_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/paging"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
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
		want := []int{17 * stepKeys, 18_000, 19_000, model.MaxTxnVisits + 1}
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
		f.fill("app/2", model.MaxDeleteKeys)
		f.fill("app/3", 34_200)
		for _, prefix := range []string{"app/1", "app/2"} {
			_, err := f.store.DeletePrefix(f.ctx, []byte(prefix))
			require.NoError(t, err)
		}
		bounds := []int{0, 17_000, 34_000, 34_100, 34_200}
		for i, to := range bounds[1:] {
			f.deleteNumbers("app/3", bounds[i], to)
		}
		require.Equal(t, []int{17 * stepKeys, model.MaxDeleteKeys, 17_000, 17_000, 100, 100}, f.sizes(0))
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

func TestInterleavedDeletesAreFollowedFromASnapshotIntoTheLog(t *testing.T) {
	largerWrites := func(g *kv.GroupOptions) {
		shortLog(g)
		g.SegmentSize = 1 << 18
	}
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
