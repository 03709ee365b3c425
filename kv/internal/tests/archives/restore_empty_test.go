package archives_test

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/fsm"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// selfRestoring is a cluster with RestoreIfEmpty and a state machine of its own.
type selfRestoring struct {
	*kvtest.Cluster
	t        *testing.T
	expected string
	// expectedBy has the ClusterID of single nodes.
	expectedBy map[int]string
	// decrypted counts the files that were read. keyLost makes that fail.
	decrypted atomic.Int64
	keyLost   atomic.Bool
}

func newSelfRestoring(t *testing.T, nodes int, storage archive.Storage, rejoin bool) *selfRestoring {
	c := &selfRestoring{t: t}
	c.Cluster = kvtest.NewWith(t, nodes, kvtest.Options{Configure: func(i int, opts *kv.HostOptions) {
		opts.Node.ClusterID = cmp.Or(c.expectedBy[i], c.expected)
		opts.Node.Rejoin = rejoin
		opts.Node.ElectionTimeout = 1500 * time.Millisecond // Slow timers make the minutes of waiting cheap.
		opts.Node.HeartbeatInterval = 500 * time.Millisecond
		opts.Node.TickInterval = 250 * time.Millisecond
		opts.Groups = append(opts.Groups, transcriptGroup(3))
		opts.Groups[2].SegmentSize = 1 << 20
		opts.Archive = kv.ArchiveOptions{Storage: storage, RestoreIfEmpty: true, Decrypt: c.decrypt}
		opts.Archive.Encrypt = func(plain []byte) ([]byte, error) { return bytes.Clone(plain), nil }
	}})
	return c
}

func (c *selfRestoring) decrypt(stored []byte) ([]byte, error) {
	c.decrypted.Add(1)
	if c.keyLost.Load() {
		return nil, errors.New("wrong key")
	}
	return stored, nil
}

func (c *selfRestoring) within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(c.t.Context(), d)
	c.t.Cleanup(cancel)
	return ctx
}

// write writes a word to the store and the machine, and waits for a backup.
func (c *selfRestoring) write(word string) {
	ctx := c.within(time.Minute)
	_, err := c.Store(0).Txn(ctx, kv.If().Then(kv.Append("words", []byte(word))))
	require.NoError(c.t, err)
	own, err := fsm.Attach[*transcript](c.Host(0).Group("own"))
	require.NoError(c.t, err)
	_, err = own.Propose(ctx, []byte(word))
	require.NoError(c.t, err)
	time.Sleep(11 * time.Second)
}

func (c *selfRestoring) requireWords(want string) {
	ctx := c.within(time.Minute)
	for i := range c.Size() {
		own, err := fsm.Attach[*transcript](c.Host(i).Group("own"))
		require.NoError(c.t, err)
		require.NoError(c.t, c.Host(i).WaitJoined(ctx))
		var inMachine, inStore string
		require.NoError(c.t, own.Read(ctx, func(m *transcript) error { inMachine = m.String(); return nil }))
		page, err := c.Store(i).ReadStream(ctx, "words", kv.StreamReadOptions{})
		require.NoError(c.t, err)
		for _, m := range page.Messages {
			inStore += string(m.Body) + "."
		}
		require.Equal(c.t, []string{want, want}, []string{inMachine, inStore}, "node %d", i)
		require.Len(c.t, c.Store(i).Group().Members().Configuration.Voters(), c.Size())
	}
}

func (c *selfRestoring) loseAllDisks() {
	for i := range c.Size() {
		c.Wipe(i)
	}
	for i := range c.Size() {
		c.Restart(i)
		time.Sleep(time.Second)
	}
}

func TestAnEmptyClusterRestoresItselfTwice(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			storage := archive.Dir(t.TempDir())
			c := newSelfRestoring(t, nodes, storage, false)
			c.expected = c.Host(0).Node().Lineage()[0]
			_, err := c.Host(0).CreateGroup(t.Context(), model.NewGroup{Name: "jobs"})
			require.NoError(t, err)
			revision := hosttest.Put(t, c.Host(0).Store("jobs"), "job")
			c.write("a")
			c.write("b")
			c.loseAllDisks()
			c.requireWords("a.b.")
			time.Sleep(250 * time.Second)
			c.write("c")
			requireNoInterim(t, storage)
			c.loseAllDisks()
			c.requireWords("a.b.c.")
			time.Sleep(5 * time.Second)
			c.Restart(0)
			c.requireWords("a.b.c.")
			item, err := c.Host(nodes-1).Store("jobs").Get(c.within(time.Minute), []byte("job"))
			require.NoError(t, err)
			require.Equal(t, revision, item.ModRevision)
			require.Len(t, c.Host(0).Node().Lineage(), 3)
		})
	}
}

func requireNoInterim(t *testing.T, storage archive.Storage) {
	names, err := storage.List(t.Context(), "interim")
	require.NoError(t, err)
	require.Empty(t, names)
}

func TestWritesRightAfterAnAutomaticRestoreSurviveTheNextLoss(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			c := newSelfRestoring(t, nodes, archive.Dir(t.TempDir()), false)
			c.write("a")
			c.loseAllDisks()
			c.requireWords("a.")
			c.write("b")
			c.expected = c.Host(0).Node().Lineage()[0]
			c.loseAllDisks()
			c.requireWords("a.b.")
			revision := hosttest.Put(t, c.Store(0), "last")
			for i := range nodes {
				c.Stop(i)
			}
			c.loseAllDisks()
			c.requireWords("a.b.")
			item, err := c.Store(0).Get(t.Context(), []byte("last"))
			require.NoError(t, err)
			require.Equal(t, revision, item.ModRevision)
		})
	}
}

func TestTheWritesOfACopyAreNotRestored(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		storage := archive.Dir(t.TempDir())
		link := &archiveLink{Storage: storage}
		live := newSelfRestoring(t, 1, link, false)
		var want string
		for range 2 { // The second time, the live cluster was itself restored.
			live.write("a")
			link.cut.Store(true)
			trial := newSelfRestoring(t, 1, storage, false)
			trial.requireWords(want + "a.")
			trial.write("junk")
			trial.Crash(0)
			link.cut.Store(false)
			live.write("b")
			live.loseAllDisks()
			want += "a.b."
			live.requireWords(want)
		}
	})
}

func TestOnlyAWhollyEmptyClusterWithAReadableArchiveRestores(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newSelfRestoring(t, 3, archive.Dir(t.TempDir()), true)
		c.write("a")
		lineage := c.Host(0).Node().Lineage()
		c.Wipe(0)
		c.Crash(1)
		c.Crash(2)
		c.Restart(0)
		c.decrypted.Store(0)
		time.Sleep(5 * time.Second)
		require.LessOrEqual(t, c.decrypted.Load(), int64(1), "only the sample of the startup check")
		c.Restart(1)
		c.Restart(2)
		c.requireWords("a.")
		require.Equal(t, lineage, c.Host(0).Node().Lineage())

		c.keyLost.Store(true)
		c.loseAllDisks()
		require.ErrorContains(t, c.Host(0).WaitJoined(c.within(30*time.Second)), "wrong key")
		require.Empty(t, c.Host(0).Node().Lineage())
		c.keyLost.Store(false)
		c.requireWords("a.")
	})
}

func TestACopyOfALiveClusterNeverKeepsItsArchive(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		storage := archive.Dir(t.TempDir())
		link := &archiveLink{Storage: storage}
		live := newSelfRestoring(t, 1, link, false)
		live.write("a")
		link.cut.Store(true)
		trial := newSelfRestoring(t, 1, storage, false)
		trial.requireWords("a.")
		trial.write("junk")
		link.cut.Store(false)
		live.write("b")
		time.Sleep(260 * time.Second)
		require.Contains(t, fmt.Sprint(live.Host(0).Problems()), "a second cluster was restored")
		live.Crash(0)
		time.Sleep(260 * time.Second)
		trial.Restart(0)
		time.Sleep(5 * time.Second)
		require.ErrorContains(t, trial.Host(0).Ready(), "owner was alive")
		_, err := trial.Store(0).Put(t.Context(), []byte("k"), nil)
		require.ErrorIs(t, err, node.ErrOtherCluster)
		catalog, err := archive.New(storage, archive.Options{}).Open(t.Context())
		require.NoError(t, err)
		require.Equal(t, live.Host(0).Node().Lineage(), catalog.Lineage)
		require.Len(t, catalog.Series, 2, "the copy has acknowledged writes")

		backups := archive.New(storage, archive.Options{Encrypt: trial.Host(0).Options().Archive.Encrypt})
		_, err = trial.Host(0).Backup(t.Context(), backups, archive.BackupOptions{TakeOver: true})
		require.NoError(t, err)
		time.Sleep(10 * time.Second)
		trial.write("kept")
		live.Restart(0)
		require.ErrorContains(t, live.Host(0).Ready(), "replaces this one")
	})
}

func TestANodeWithoutPeersRestoresInOpen(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newArchived(t)
		a.twoBackups()
		opts := hosttest.InMemory(disk.New(2))
		opts.Archive = kv.ArchiveOptions{Storage: archive.Dir(a.dir), RestoreIfEmpty: true}
		restored := hosttest.OpenHost(t, opts)
		a.requireRound(restored, 3)
		require.NoError(t, restored.Close())

		require.NoError(t, os.RemoveAll(filepath.Join(a.dir, "manifests")))
		require.NoError(t, os.Remove(filepath.Join(a.dir, "latest")))
		opts.Node.FS = disk.New(3)
		_, err := kv.OpenHost(t.Context(), opts)
		require.ErrorContains(t, err, "no manifest")
	})
}

func TestOfNodesThatWereRestoredSeparatelyOneServes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		backups := archive.New(archive.Dir(t.TempDir()), archive.Options{})
		var lost bool
		c := kvtest.NewWith(t, 3, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			if lost {
				as := kv.RestoreArchiveOptions{Dir: opts.Node.Dir, FS: opts.Node.FS, Node: opts.Node.ID}
				_, err := kv.RestoreArchive(t.Context(), backups, as)
				require.NoError(t, err)
			}
		}})
		_, err := c.Host(0).Backup(t.Context(), backups, archive.BackupOptions{})
		require.NoError(t, err)
		lost = true
		for i := range 3 {
			c.Wipe(i)
			c.Isolate(i)
			c.Restart(i)
			time.Sleep(time.Millisecond)
		}
		c.Heal()
		time.Sleep(10 * time.Second)
		var serving []string
		for i := range 3 {
			if _, err := c.Store(i).Put(t.Context(), []byte("k"), nil); err == nil {
				serving = append(serving, fmt.Sprint(i))
			} else {
				require.ErrorIs(t, err, node.ErrOtherCluster)
			}
		}
		require.Equal(t, []string{"0"}, serving, "the oldest continues")
	})
}

func TestAnExistingClusterTurnsRestoringOnAndKeepsItsLeaderDuringASlowRestore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var archiving kv.ArchiveOptions
		storage := archive.Dir(t.TempDir()) // It comes first, so that it is removed after the nodes have closed.
		c := &selfRestoring{t: t}
		c.Cluster = kvtest.NewWith(t, 3, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			opts.Archive = archiving
			opts.Node.TickInterval = tier.Pick(25*time.Millisecond, 0) // Fewer ticks make the waiting cheap.
			opts.Node.ImageBytesPerSecond = 64 << 10
		}})
		for i := range 24 {
			value := make([]byte, 64<<10)
			rand.Read(value)
			_, err := c.Store(0).Put(t.Context(), fmt.Append(nil, i), value)
			require.NoError(t, err)
		}
		archiving = kv.ArchiveOptions{Storage: storage, RestoreIfEmpty: true}
		for i := range 3 {
			c.Restart(i)
			time.Sleep(4 * time.Second)
		}
		c.loseAllDisks()
		_, err := c.Store(0).Get(c.within(2*time.Minute), []byte("23"))
		require.NoError(t, err)
		require.Equal(t, c.Host(0).Node().Timeline()+1, c.Store(0).Group().Role().Term)
	})
}

func TestALossDuringTheFirstBackupsAfterARestoreKeepsAllGroups(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newSelfRestoring(t, 3, archive.Dir(t.TempDir()), false)
		_, err := c.Host(0).CreateGroup(t.Context(), model.NewGroup{Name: "jobs"})
		require.NoError(t, err)
		hosttest.Put(t, c.Host(0).Store("jobs"), "job")
		c.write("a")
		for _, uptime := range []time.Duration{100 * time.Millisecond, 10 * time.Second} {
			c.loseAllDisks()
			hosttest.Put(t, c.Store(0), "k")
			time.Sleep(uptime)
		}
		require.NotNil(t, c.Host(0).Store("jobs"))
		_, err = c.Host(0).Store("jobs").Get(c.within(time.Minute), []byte("job"))
		require.NoError(t, err)
	})
}

// restoredByHand returns three wiped nodes. The first "restored" of them restore the archive at their next start.
func restoredByHand(t *testing.T, restored int) (*kvtest.Cluster, *archive.Archive) {
	storage := archive.Dir(t.TempDir())
	backups := archive.New(storage, archive.Options{})
	var lost bool
	c := kvtest.NewWith(t, 3, kvtest.Options{Configure: func(i int, opts *kv.HostOptions) {
		opts.Archive = kv.ArchiveOptions{Storage: storage, RestoreIfEmpty: true}
		opts.Node.AllowJoin = true
		if lost && i < restored {
			as := kv.RestoreArchiveOptions{Dir: opts.Node.Dir, FS: opts.Node.FS, Node: opts.Node.ID}
			_, err := kv.RestoreArchive(t.Context(), backups, as)
			require.NoError(t, err)
		}
	}})
	hosttest.Put(t, c.Store(0), "k")
	time.Sleep(6 * time.Second)
	lost = true
	for i := range 3 {
		c.Wipe(i)
	}
	return c, backups
}

func TestNodesThatWouldRestoreJoinOneThatWasRestoredByHand(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, _ := restoredByHand(t, 1)
		for i := range 3 {
			c.Restart(2 - i)
		}
		time.Sleep(10 * time.Second)
		require.Len(t, c.Store(2).Group().Members().Configuration.Voters(), 3)
		require.Equal(t, c.Host(0).Node().Lineage(), c.Host(2).Node().Lineage())
	})
}

func TestANodeThatWasRestoredFromALivePeersBackupYieldsToIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, backups := restoredByHand(t, 2)
		c.Restart(0)
		hosttest.Put(t, c.Store(0), "k")
		_, err := c.Host(0).Backup(t.Context(), backups, archive.BackupOptions{TakeOver: true})
		require.NoError(t, err)
		time.Sleep(time.Second)
		c.Isolate(1)
		c.Restart(1)
		c.Heal()
		time.Sleep(10 * time.Second)
		hosttest.Put(t, c.Store(0), "k")
		_, err = c.Store(1).Put(t.Context(), []byte("k"), nil)
		require.ErrorIs(t, err, node.ErrOtherCluster)
	})
}

func TestAProgramRestoresMoreOftenThanItsLineageIsLong(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		storage := archive.Dir(t.TempDir())
		const last = identity.MaxAncestors + 3
		var firstID string
		for run := range last + 1 {
			time.Sleep(time.Second)
			if run == last {
				time.Sleep(time.Hour)
			}
			opts := hosttest.InMemory(disk.New(uint64(run)))
			opts.Node.ClusterID = firstID
			opts.Archive = kv.ArchiveOptions{Storage: storage, RestoreIfEmpty: true}
			h := hosttest.OpenHost(t, opts)
			hosttest.Put(t, h.Store("kv"), "runs")
			item, err := h.Store("kv").Get(t.Context(), []byte("runs"))
			require.NoError(t, err)
			require.EqualValues(t, run+1, item.Version)
			if run == 0 || run == last {
				time.Sleep(11 * time.Second)
				firstID = h.Node().Lineage()[0]
			}
			require.NoError(t, h.Close())
		}
		requireNoInterim(t, storage)
	})
}

func TestJobsWithoutTheClusterIDDoNotLockTheServiceOut(t *testing.T) {
	t.Parallel()
	const full = identity.MaxAncestors
	for name, c := range map[string]struct{ namedRun, serviceRuns, jobs uint64 }{
		"the first ID, and more jobs than ancestors": {1, 2, 2*full + 2},
		"an ID that is not yet the oldest":           {2, full + 1, 2},
	} {
		t.Run(name, func(t *testing.T) {
			runSuccession(t, func(s succession) {
				var runs uint64
				var named string
				run := func(clusterID string) {
					runs++
					time.Sleep(time.Second)
					opts := hosttest.InMemory(disk.New(runs))
					opts.Node.ClusterID = clusterID
					opts.Archive = kv.ArchiveOptions{Storage: s.link(), RestoreIfEmpty: true}
					h := hosttest.OpenHost(s.T, opts)
					require.NoError(s, h.WaitJoined(s.Context()))
					hosttest.Put(s.T, h.Store("kv"), "runs")
					item, err := h.Store("kv").Get(s.Context(), []byte("runs"))
					require.NoError(s, err)
					require.EqualValues(s, runs, item.Version)
					if runs == c.namedRun {
						time.Sleep(11 * time.Second)
						named = h.Node().Lineage()[0]
					}
					require.NoError(s, h.Close())
				}
				for range c.serviceRuns {
					run(named)
				}
				for range c.jobs {
					run("")
				}
				run(named)
				run(named)
				require.LessOrEqual(s, len(s.files("members", "")), 2*(full+2)+1)
			})
		})
	}
}

func TestEveryNodeNamesTheSettingThatHoldsUpARestore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		storage := archive.Dir(t.TempDir())
		var replaced kv.NodeID
		c := kvtest.NewWith(t, 3, kvtest.Options{Configure: func(i int, opts *kv.HostOptions) {
			opts.Archive = kv.ArchiveOptions{Storage: storage, RestoreIfEmpty: true}
			if i == 2 && replaced != "" {
				for _, peer := range opts.Node.Peers {
					opts.Node.Seeds = append(opts.Node.Seeds, peer.Address)
				}
				opts.Node.Listen = opts.Node.Peers[i].Address
				opts.Node.Peers = nil
				opts.Node.Replace = replaced
			}
		}})
		replaced = "lost"
		restoring := selfRestoring{Cluster: c, t: t}
		restoring.loseAllDisks()
		for i := range c.Size() {
			require.ErrorContains(t, c.Host(i).WaitJoined(restoring.within(5*time.Second)), "without join, replace")
		}
		require.Contains(t, hosttest.StatusWarnings(t, c), "this one is set to join or replace")
	})
}

func TestTheClusterIDOfOneFounderBindsAll(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		c := newSelfRestoring(t, 3, archive.Dir(dir), false)
		id := c.Host(0).Node().Lineage()[0]
		other := strings.Repeat("1", len(id))
		requireWaiting := func(ids map[int]string, reason string) {
			t.Helper()
			c.expectedBy = ids
			c.loseAllDisks()
			require.ErrorContains(t, c.Host(0).WaitJoined(c.within(time.Minute)), reason)
			require.Empty(t, c.Host(0).Node().Lineage())
		}
		c.write("a")
		requireWaiting(map[int]string{2: other}, "expected a backup of "+other)
		requireWaiting(map[int]string{1: id, 2: other}, "set the same value on all nodes")

		for _, i := range []int{0, 2} {
			c.expectedBy = map[int]string{i: id}
			c.loseAllDisks()
			c.requireWords("a.")
		}

		for i := range c.Size() {
			c.Wipe(i)
		}
		require.NoError(t, os.RemoveAll(dir))
		requireWaiting(map[int]string{2: id}, "no backup of the expected cluster")
	})
}
