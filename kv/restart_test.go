package kv_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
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

// pair opens the stores of a cluster of two, in which one alone is no majority.
type pair struct {
	t       *testing.T
	engine  kv.EngineKind
	network *transport.Network
}

func (p pair) open(id kv.NodeID, dir string) *kv.Store {
	s, err := kv.Open(kv.Options{
		Dir: dir, Node: id, Engine: p.engine, Logger: quiet,
		Peers:       []kv.Peer{{ID: "n1", Address: "memory:n1"}, {ID: "n2", Address: "memory:n2"}},
		NodeOptions: node.Options{Transport: p.network.Transport(id)},
	})
	require.NoError(p.t, err)
	p.t.Cleanup(func() { require.NoError(p.t, s.Close()) })
	return s
}

// afterKill returns a directory with what a killed process would leave in dir.
func afterKill(t *testing.T, dir string) string {
	to := filepath.Join(t.TempDir(), "copy")
	require.NoError(t, os.CopyFS(to, os.DirFS(dir)))
	return to
}

func TestLocalReadsAfterARestartWithoutAMajority(t *testing.T) {
	for _, engine := range kinds {
		t.Run(string(engine), func(t *testing.T) {
			t.Parallel()
			ctx, p, dir := testContext(t), pair{t, engine, transport.NewNetwork()}, t.TempDir()
			s := p.open("n1", dir)
			for name, err := range localReads(ctx, s) {
				require.ErrorIs(t, err, kv.ErrNotFound, "%s in a new store", name)
			}
			other := p.open("n2", t.TempDir())
			_, err := s.Put(ctx, flagKey, []byte("on"))
			require.NoError(t, err)
			require.NoError(t, other.Close())
			short, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
			defer cancel()
			_, err = s.Put(short, []byte("never committed"), nil)
			require.Error(t, err)
			require.NoError(t, s.Close())

			for range 2 {
				s = p.open("n1", dir)
				for name, err := range localReads(ctx, s) {
					require.NoError(t, err, name)
				}
				require.NoError(t, s.Close())
			}
		})
	}
}

func TestLocalReadsAfterAKillWithoutAMajority(t *testing.T) {
	for _, engine := range kinds {
		t.Run(string(engine), func(t *testing.T) {
			t.Parallel()
			ctx, p, dir, otherDir := testContext(t), pair{t, engine, transport.NewNetwork()}, t.TempDir(), t.TempDir()
			s, other := p.open("n1", dir), p.open("n2", otherDir)
			_, err := s.Put(ctx, []byte("stored by a clean stop"), nil)
			require.NoError(t, err)
			require.NoError(t, s.Close())
			s = p.open("n1", dir)
			_, err = s.Get(ctx, flagKey)
			require.ErrorIs(t, err, kv.ErrNotFound)
			_, err = s.Put(ctx, flagKey, []byte("on"))
			require.NoError(t, err)
			require.NoError(t, other.Close())
			dir = afterKill(t, dir)
			require.NoError(t, s.Close())

			s = p.open("n1", dir)
			for name, err := range localReads(ctx, s) {
				require.ErrorContains(t, err, "not ready", name)
			}
			p.open("n2", otherDir)
			_, err = s.Get(ctx, flagKey)
			require.NoError(t, err)
			for name, err := range localReads(ctx, s) {
				require.NoError(t, err, name)
			}
		})
	}
}

// A watch reads from its own revision on, so it can wait for the replay.
func TestAWatchWaitsForAMajorityAfterAKill(t *testing.T) {
	t.Parallel()
	ctx, p, dir, otherDir := testContext(t), pair{t, kv.Pebble, transport.NewNetwork()}, t.TempDir(), t.TempDir()
	s, other := p.open("n1", dir), p.open("n2", otherDir)
	_, err := s.Put(ctx, []byte("stored by a clean stop"), nil)
	require.NoError(t, err)
	require.NoError(t, s.Close())
	s = p.open("n1", dir)
	revision, err := s.Put(ctx, flagKey, []byte("on"))
	require.NoError(t, err)
	require.NoError(t, other.Close())
	dir = afterKill(t, dir)
	require.NoError(t, s.Close())

	s = p.open("n1", dir)
	short, cancel := context.WithTimeout(ctx, 1500*time.Millisecond) // a watch checks its replica each second
	defer cancel()
	var ended error
	for _, err := range s.Watch(short, kv.WatchOptions{Revision: revision + 1}) {
		ended = err
	}
	require.ErrorIs(t, ended, context.DeadlineExceeded)
}

// The only voter replays its log a moment after Open has returned. Reads wait for that.
func TestLocalReadsAfterAKillOfTheOnlyVoter(t *testing.T) {
	for _, engine := range kinds {
		t.Run(string(engine), func(t *testing.T) {
			t.Parallel()
			ctx, dir := testContext(t), t.TempDir()
			s := open(t, dir, engine)
			_, err := s.Put(ctx, []byte("stored by a clean stop"), nil)
			require.NoError(t, err)
			require.NoError(t, s.Close())
			s = open(t, dir, engine)
			_, err = s.Put(ctx, flagKey, []byte("on"))
			require.NoError(t, err)
			dir = afterKill(t, dir)
			require.NoError(t, s.Close())

			s = open(t, dir, engine)
			defer s.Close()
			for name, err := range localReads(ctx, s) {
				require.NoError(t, err, name)
			}
		})
	}
}
