package archives_test

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// emptyWithArchive returns the options of an empty node without peers that restores from dir.
func emptyWithArchive(dir, secret string) kv.HostOptions {
	opts := hosttest.InMemory(disk.New(1))
	opts.Secret = secret
	opts.Archive = kv.ArchiveOptions{Storage: archive.Dir(dir), RestoreIfEmpty: true}
	return opts
}

func TestOnlyASharedSecretInheritsAnArchive(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const first, second = "q3Zr8Lw1Xv6Tn0Ky5Hb9Md2Pf7Gs4JcA", "W7eB2uN9oR4iY1aC6xV3kT8mQ5zD0hLg"
		dir := t.TempDir()
		var runs int
		run := func(secret string) time.Duration {
			time.Sleep(time.Second)
			began := time.Now()
			h := hosttest.OpenHost(t, emptyWithArchive(dir, secret))
			waited := time.Since(began)
			hosttest.Put(t, h.Store("kv"), "runs")
			runs++
			item, err := h.Store("kv").Get(t.Context(), []byte("runs"))
			require.NoError(t, err)
			require.EqualValues(t, runs, item.Version)
			time.Sleep(time.Second)
			require.NoError(t, h.Close())
			return waited
		}
		for _, secret := range []string{first, first + "," + second, second} {
			require.Less(t, run(secret), time.Second, "a clean stop needs no wait")
		}
		for _, secret := range []string{first, ""} {
			_, err := kv.OpenHost(t.Context(), emptyWithArchive(dir, secret))
			require.ErrorIs(t, err, archive.ErrOtherCluster)
		}
		require.NoError(t, os.RemoveAll(filepath.Join(dir, "members")))
		run(first)
	})
}

func TestARestoredNodeThatClosesBeforeItsElectionLosesNothing(t *testing.T) {
	t.Parallel()
	closeBeforeElection(t, archive.Dir(t.TempDir()))
	closeBeforeElection(t, releasedClaims{archive.Dir(t.TempDir())})
}

// releasedClaims stores claims without their ends, as release 0.6 does. The first backup is then a full one.
type releasedClaims struct{ archive.Storage }

func (s releasedClaims) Put(ctx context.Context, name string, data []byte) error {
	return s.Storage.Put(ctx, name, bytes.ReplaceAll(data, []byte(`"ends"`), []byte(`"unknown"`)))
}

func closeBeforeElection(t *testing.T, storage archive.Storage) {
	synctest.Test(t, func(t *testing.T) {
		c := &selfRestoring{t: t}
		c.Cluster = archivingCluster(t, 3, &kv.ArchiveOptions{Storage: storage, RestoreIfEmpty: true},
			func(opts *kv.HostOptions) { opts.Groups = opts.Groups[:1] })
		for _, key := range []string{"in the snapshot", "in the log"} {
			hosttest.Put(t, c.Store(0), key)
			time.Sleep(11 * time.Second)
		}
		c.loseAllDisks()
		require.Eventually(t, func() bool { return c.Host(0).Node().Timeline() != 0 }, time.Minute, 50*time.Millisecond)
		c.Isolate(0)
		time.Sleep(time.Second)
		c.Stop(0)
		c.Heal()
		c.loseAllDisks()
		_, err := c.Store(0).Get(c.within(time.Minute), []byte("in the log"))
		require.NoError(t, err)
	})
}

func TestClosingAnIdleOwnerDoesNotStopItsSuccessor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		storage := archive.Dir(t.TempDir())
		link := &archiveLink{Storage: storage}
		old := newSelfRestoring(t, 3, link, false)
		old.write("a")
		time.Sleep(70 * time.Second)
		link.cut.Store(true)
		next := newSelfRestoring(t, 1, storage, false)
		next.write("b")
		link.cut.Store(false)
		time.Sleep(20 * time.Second)
		for i := range 3 {
			old.Stop(i)
		}
		time.Sleep(20 * time.Second)
		next.write("c")
		next.requireWords("a.b.c.")
	})
}

func TestANodeWithoutPeersRestoresOnlyOnceTheOwnerIsGone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		owner := hosttest.OpenHost(t, emptyWithArchive(dir, ""))
		hosttest.Put(t, owner.Store("kv"), "k")
		time.Sleep(10 * time.Second)
		_, err := kv.OpenHost(t.Context(), emptyWithArchive(dir, ""))
		require.ErrorContains(t, err, "may be alive")

		require.NoError(t, owner.Stop())
		began := time.Now()
		_, err = hosttest.OpenHost(t, emptyWithArchive(dir, "")).Store("kv").Get(t.Context(), []byte("k"))
		require.NoError(t, err)
		require.Less(t, time.Since(began), 30*time.Second)
	})
}
