package store_test

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

var flagKey = []byte("flag")

// localReads reads flagKey in each way that needs no leader. Each returns ErrNotFound if it is
// missing.
func localReads(ctx context.Context, s *kv.Store) map[string]error {
	found := func(ok bool, err error) error {
		if err == nil && !ok {
			return kv.ErrNotFound
		}
		return err
	}
	errs := map[string]error{}
	_, errs["get"] = s.GetWith(ctx, flagKey, kv.GetOptions{Level: kv.Local})
	_, errs["at least"] = s.GetWith(ctx, flagKey, kv.GetOptions{Level: kv.AtLeastRevision(0)})
	r, err := s.Range(ctx, kv.RangeOptions{Prefix: flagKey, Level: kv.Local})
	errs["range"] = found(r.Count == 1, err)
	txn := model.If(model.Version(flagKey).Greater(0)).Then(model.Get(flagKey))
	txn.Level = kv.Local
	done, err := s.Txn(ctx, txn)
	errs["txn"] = found(done.Succeeded, err)
	view, err := s.View(ctx, kv.GetOptions{Level: kv.Local})
	if err == nil {
		_, err = view.Get(flagKey)
	}
	errs["view"] = err
	return errs
}

// onTwoNodes runs a test on each engine, in virtual time. One node alone is no majority.
func onTwoNodes(t *testing.T, test func(context.Context, *testing.T, *kvtest.Cluster)) {
	for _, engine := range hosttest.Engines {
		t.Run(string(engine), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				test(hosttest.Context(t), t, kvtest.NewWith(t, 2, kvtest.Options{Engine: engine}))
			})
		})
	}
}

// liveDirectory reads the directory of an open store.
type liveDirectory struct{ fs.FS }

func (d liveDirectory) Open(name string) (fs.File, error) {
	if name == "engines/LOCK" { // The file is empty, and on Windows nobody can open it while Pebble holds it.
		return fstest.MapFS{name: {}}.Open(name)
	}
	return d.FS.Open(name)
}

// afterKill returns a directory with what a killed process would leave in dir.
func afterKill(t *testing.T, dir string) string {
	to := filepath.Join(t.TempDir(), "copy")
	require.NoError(t, os.CopyFS(to, liveDirectory{os.DirFS(dir)}))
	return to
}

func TestLocalReadsOfANewStoreWithoutAMajority(t *testing.T) {
	for _, engine := range hosttest.Engines {
		synctest.Test(t, func(t *testing.T) {
			dir := "data"
			c := kvtest.NewWith(t, 2, kvtest.Options{Engine: engine, Configure: func(_ int, opts *kv.HostOptions) {
				opts.Node.Dir = dir
			}})
			hosttest.Stop(t, c, 1)
			dir = "empty"
			c.Restart(0)
			for name, err := range localReads(hosttest.Context(t), c.Store(0)) {
				require.ErrorIs(t, err, kv.ErrNotReady, "%s on %s", name, engine)
			}
		})
	}
}

func TestLocalReadsAfterARestartWithoutAMajority(t *testing.T) {
	onTwoNodes(t, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		_, err := c.Store(0).Put(ctx, flagKey, []byte("on"))
		require.NoError(t, err)
		hosttest.Stop(t, c, 1)
		short, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
		defer cancel()
		_, err = c.Store(0).Put(short, []byte("never committed"), nil)
		require.Error(t, err)
		hosttest.Stop(t, c, 0)

		for range 2 {
			c.Restart(0)
			for name, err := range localReads(ctx, c.Store(0)) {
				require.NoError(t, err, name)
			}
			hosttest.Stop(t, c, 0)
		}
	})
}

// crashAfterAWrite writes flagKey after a clean restart of node 0. Then it stops node 1, and crashes
// and restarts node 0. It returns the revision of the write.
func crashAfterAWrite(ctx context.Context, t *testing.T, c *kvtest.Cluster) kv.Revision {
	_, err := c.Store(0).Put(ctx, []byte("stored by a clean stop"), nil)
	require.NoError(t, err)
	hosttest.Stop(t, c, 0)
	c.Restart(0)
	_, err = c.Store(0).Get(ctx, flagKey)
	require.ErrorIs(t, err, kv.ErrNotFound)
	revision, err := c.Store(0).Put(ctx, flagKey, []byte("on"))
	require.NoError(t, err)
	hosttest.Stop(t, c, 1)
	c.Crash(0)
	c.Restart(0)
	return revision
}

func TestLocalReadsAfterAKillWithoutAMajority(t *testing.T) {
	onTwoNodes(t, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		crashAfterAWrite(ctx, t, c)
		for name, err := range localReads(ctx, c.Store(0)) {
			require.ErrorContains(t, err, "not ready", name)
		}
		c.Restart(1)
		_, err := c.Store(0).Get(ctx, flagKey)
		require.NoError(t, err)
		for name, err := range localReads(ctx, c.Store(0)) {
			require.NoError(t, err, name)
		}
	})
}

// A watch reads from its own revision on, so it can wait for the replay.
func TestAWatchWaitsForAMajorityAfterAKill(t *testing.T) {
	onTwoNodes(t, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		revision := crashAfterAWrite(ctx, t, c)
		short, cancel := context.WithTimeout(ctx, 1500*time.Millisecond) // a watch checks its replica each second
		defer cancel()
		var ended error
		for _, err := range c.Store(0).Watch(short, kv.WatchOptions{Revision: revision + 1}) {
			ended = err
		}
		require.ErrorIs(t, ended, context.DeadlineExceeded)
	})
}

// The only voter replays its log a moment after Open has returned. Reads wait for that.
func TestLocalReadsAfterAKillOfTheOnlyVoter(t *testing.T) {
	for _, engine := range hosttest.Engines {
		t.Run(string(engine), func(t *testing.T) {
			t.Parallel()
			ctx, dir := hosttest.Context(t), t.TempDir()
			s := hosttest.Open(t, dir, engine)
			_, err := s.Put(ctx, []byte("stored by a clean stop"), nil)
			require.NoError(t, err)
			require.NoError(t, s.Close())
			s = hosttest.Open(t, dir, engine)
			_, err = s.Put(ctx, flagKey, []byte("on"))
			require.NoError(t, err)
			dir = afterKill(t, dir)
			require.NoError(t, s.Close())

			s = hosttest.Open(t, dir, engine)
			defer s.Close()
			for name, err := range localReads(ctx, s) {
				require.NoError(t, err, name)
			}
		})
	}
}
