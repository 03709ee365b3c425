package archives_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// breakable is a storage that can go down.
type breakable struct {
	archive.Storage
	down atomic.Bool
}

var errShareDown = errors.New("the share is down")

func (s *breakable) List(ctx context.Context, dir string) ([]string, error) {
	if s.down.Load() {
		return nil, errShareDown
	}
	return s.Storage.List(ctx, dir)
}

func (s *breakable) Get(ctx context.Context, name string) ([]byte, error) {
	if s.down.Load() {
		return nil, errShareDown
	}
	return s.Storage.Get(ctx, name)
}

func (s *breakable) Put(ctx context.Context, name string, data []byte) error {
	if s.down.Load() {
		return errShareDown
	}
	return s.Storage.Put(ctx, name, data)
}

// beginAnew lets empty nodes wait beside the archive of a cluster with a long log, and then empties the archive.
func beginAnew(t *testing.T, asSeeds bool) (*archivedPeers, *breakable) {
	dir := t.TempDir()
	storage := &breakable{Storage: archive.Dir(dir)}
	c := newArchivedPeers(t, nil)
	for i := range c.archives {
		c.archives[i].Storage = storage
	}
	c.restartAll()
	for range 30 {
		hosttest.Put(t, c.Store(0), "order")
	}
	time.Sleep(11 * time.Second)
	for i := range c.Size() {
		c.Wipe(i)
	}
	c.asSeeds = asSeeds
	c.restartAll()
	time.Sleep(10 * time.Second)
	c.requireWaiting(t, 0, "to begin anew")
	require.NoError(t, os.RemoveAll(dir))
	return c, storage
}

func forPeersAndSeeds(t *testing.T, test func(t *testing.T, asSeeds bool)) {
	t.Parallel()
	for _, asSeeds := range []bool{false, true} {
		t.Run(fmt.Sprint("seeds=", asSeeds), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, asSeeds) })
		})
	}
}

func TestAClusterThatBeginsAnewMissesNoFilesOfTheOldOne(t *testing.T) {
	forPeersAndSeeds(t, func(t *testing.T, asSeeds bool) {
		c, _ := beginAnew(t, asSeeds)
		require.ErrorIs(t, c.getOrder(t, 0), kv.ErrNotFound)
		time.Sleep(20 * time.Second)
		for i := range c.Size() {
			require.Empty(t, c.Host(i).Problems())
		}
	})
}

func TestAClusterThatBeginsAnewDoesNotCountOnTheOldOnesBackups(t *testing.T) {
	forPeersAndSeeds(t, func(t *testing.T, asSeeds bool) {
		c, storage := beginAnew(t, asSeeds)
		for len(c.Host(0).Node().Lineage()) == 0 && c.Host(0).Group("kv").Role().Leader == "" {
			time.Sleep(time.Millisecond)
		}
		storage.down.Store(true)
		hosttest.Put(t, c.Store(0), "order")
		errs := make([]error, c.Size())
		var closing sync.WaitGroup
		for i := range errs {
			closing.Go(func() { errs[i] = c.Host(i).Close() })
		}
		closing.Wait()
		require.ErrorContains(t, errors.Join(errs...), "the last backup has failed")
	})
}

func TestATransactionLearnsWhyEmptyNodesWait(t *testing.T) {
	forPeersAndSeeds(t, func(t *testing.T, asSeeds bool) {
		c := newArchivedPeers(t, archive.Dir(t.TempDir()))
		c.asSeeds = asSeeds
		c.restartAll()
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		err := kv.Update(ctx, c.Store(0), func(tx *kv.Tx) error {
			_, err := tx.Get([]byte("order"))
			return err
		})
		require.ErrorContains(t, err, "RestoreIfEmpty")
	})
}
