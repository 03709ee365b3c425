package clients

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestLargeDeletesUnderFaults(t *testing.T) {
	situations := []string{
		"atomic delete ok, its replica had too many keys", "large delete ok, its replica had too few keys",
		"large delete ok, across a change of leader", "large delete stopped halfway",
	}
	count := defaultSeedCount()
	if *seedCount == 0 {
		count *= 4 // A seed makes only one delete.
	}
	runClusters(t, count, situations, func(r *run) {
		r.cluster = r.newCluster(3, func(_ int, opts *kv.HostOptions) {
			opts.Node.TickInterval = 25 * time.Millisecond
			opts.Groups = opts.Groups[:1]
			opts.Groups[0].SegmentSize = 1 << 20
			opts.Groups[0].KeepHistory = -1
		})
		r.ctx = r.t.Context()
		r.simulateDelete()
	})
}

// doomed is the prefix that is deleted. Its neighbors must stay.
const doomed = "d/"

var neighbors = []string{"d", "d0"}

// simulateDelete deletes a prefix through a follower that has missed its latest changes, while the leader may change.
// Node 0 leads at first.
func (r *run) simulateDelete() {
	follower := 1 + r.random.IntN(2)
	db := kv.DB(r.cluster.Store(follower))
	if r.random.IntN(3) == 0 {
		db = r.cluster.ClientWith(client.Options{Endpoints: []string{r.cluster.Address(follower)}})
	}
	known := r.fillBehind(follower)
	before := r.countDoomed(r.cluster.Store(0), model.Latest)
	term := r.cluster.Store(0).Group().Role().Term

	var result kv.DeleteResult
	var err error
	lastTerm := term
	caller := r.cluster.Store(follower).Group()
	timeout := pick(r.random, time.Minute, time.Minute, time.Minute, between(r.random, 0, 400*time.Millisecond))
	r.actors.Go(func() {
		ctx, cancel := context.WithTimeout(r.ctx, timeout)
		defer cancel()
		result, err = db.DeletePrefix(ctx, []byte(doomed))
		lastTerm = caller.Role().Term
	})
	time.Sleep(between(r.random, time.Millisecond, 30*time.Millisecond))
	r.cluster.Heal()
	r.changeLeader(follower)
	r.actors.Wait()
	r.t.Logf("the follower knew %d of %d keys: %+v, %v", known, before.Count, result, err)

	left := r.checkDelete(before, result, err)
	switch large := before.Count > kvlimit.MaxDeleteKeys; {
	case err != nil && left > 0 && left < before.Count:
		r.reached.add("large delete stopped halfway")
	case err != nil:
		r.reached.add("delete failed")
	case !large && known > kvlimit.MaxDeleteKeys:
		r.reached.add("atomic delete ok, its replica had too many keys")
	case large && known <= kvlimit.MaxDeleteKeys:
		r.reached.add("large delete ok, its replica had too few keys")
	case large && lastTerm > term:
		r.reached.add("large delete ok, across a change of leader")
	}
}

// fillBehind writes the keys, isolates a follower, and then changes the keys. It returns how many the follower has.
func (r *run) fillBehind(follower int) (known int) {
	leader := r.cluster.Store(0)
	for _, key := range neighbors {
		_, err := leader.Put(r.ctx, []byte(key), nil)
		require.NoError(r.t, err)
	}
	// put writes every other number, so that later keys can lie before, between and after earlier ones.
	put := func(first, count int) {
		for done := 0; done < count; done += 4096 {
			var txn kv.Txn
			for i := done; i < min(done+4096, count); i++ {
				txn.Success = append(txn.Success, kv.Put(numberedKey(doomed, first+2*i), nil))
			}
			_, err := leader.Txn(r.ctx, txn)
			require.NoError(r.t, err)
		}
	}
	const first = 1000
	excess := 1 + r.random.IntN(1500)
	known = kvlimit.MaxDeleteKeys + excess
	change := func() { put(pick(r.random, 1, 2*known)|1, 1000) }
	switch r.seed % 4 {
	case 0: // The delete must be atomic, although the follower has too many keys for that.
		change = func() {
			end := numberedKey(doomed, first+2*(excess+pick(r.random, 0, 1, 500)))
			_, err := leader.DeleteRange(r.ctx, []byte(doomed), end)
			require.NoError(r.t, err)
		}
	case 1: // The follower takes the delete for a small one.
		known = pick(r.random, 0, 2000, kvlimit.MaxDeleteKeys)
		change = func() { put(1, kvlimit.MaxDeleteKeys+excess-known) }
	}
	put(first, known)
	require.Equal(r.t, known, r.countDoomed(r.cluster.Store(follower), model.Latest).Count)
	r.cluster.Isolate(follower)
	change()
	return known
}

// changeLeader may move the leadership away from node 0, at about the time of the delete's steps.
func (r *run) changeLeader(follower int) {
	time.Sleep(between(r.random, time.Millisecond, pick(r.random, 50*time.Millisecond, 250*time.Millisecond)))
	switch r.random.IntN(5) {
	case 0:
		r.cluster.Crash(0)
		time.Sleep(time.Second)
		r.cluster.Restart(0)
	case 1:
		r.cluster.Isolate(0)
		time.Sleep(time.Second)
		r.cluster.Heal()
	case 2, 3:
		to := r.cluster.ID(pick(r.random, follower, 3-follower))
		r.atLeader("kv", func(ctx context.Context, n *kv.Host) error { return n.Group("kv").Transfer(ctx, to) })
	}
}

func (r *run) countDoomed(store *kv.Store, revision kv.Revision) kv.RangeResult {
	counted, err := store.Range(r.ctx, kv.RangeOptions{Prefix: []byte(doomed), CountOnly: true, Revision: revision})
	require.NoError(r.t, err)
	return counted
}

// checkDelete compares the outcome of a delete with the store, and returns how many keys are left. Nobody else
// writes, so every revision after before is a step of the delete.
func (r *run) checkDelete(before kv.RangeResult, result kv.DeleteResult, err error) (left int) {
	time.Sleep(200 * time.Millisecond) // An uncertain step may still be on its way.
	store := r.cluster.Store(r.cluster.Leader())
	after := r.countDoomed(store, model.Latest)
	want := kv.DeleteResult{Revision: after.Revision, Deleted: uint64(before.Count)}
	switch {
	case err == nil && after.Count > 0:
		r.failf("a delete succeeded, and left %d of %d keys", after.Count, before.Count)
	case err == nil && result != want:
		r.failf("a delete returned %+v instead of %+v", result, want)
	case err != nil && !errors.Is(err, kv.ErrUncertain) && after.Count != before.Count:
		r.failf("a delete removed %d keys, and failed with: %v", before.Count-after.Count, err)
	}
	if before.Count <= kvlimit.MaxDeleteKeys && after.Revision > before.Revision {
		if rest := r.countDoomed(store, before.Revision+1).Count; rest > 0 {
			r.failf("a delete of %d keys was not atomic: its first step left %d", before.Count, rest)
		}
	}
	for _, key := range neighbors {
		if _, err := store.Get(r.ctx, []byte(key)); err != nil {
			r.failf("the key %s, outside the range: %v", key, err)
		}
	}
	return after.Count
}
