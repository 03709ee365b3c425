package archives_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// restoreByHand opens a restore of the time then on a host that archives to a storage, unless that is nil.
func (b *billing) restoreByHand(storage archive.Storage, as kv.RestoreArchiveOptions) *kv.Host {
	opts := kv.HostOptions{Groups: b.Host(0).Options().Groups, Archive: kv.ArchiveOptions{Storage: storage}}
	as.Dir = "data"
	as.FS = disk.New(1)
	opts.Node.Dir = as.Dir
	opts.Node.FS = as.FS
	opts.Node.Logger = hosttest.Quiet
	opts.Node.Clock = hosttest.NewBubbleClock()
	_, err := kv.RestoreArchive(b.t.Context(), archive.New(b.storage, archive.Options{}), as)
	require.NoError(b.t, err)
	h, err := kv.OpenHost(b.t.Context(), opts)
	require.NoError(b.t, err)
	b.t.Cleanup(func() { _ = h.Stop() })
	return h
}

func (b *billing) closeAll() {
	for i := range 3 {
		require.NoError(b.t, b.Host(i).Close())
	}
}

func pausedStores(t *testing.T, h *kv.Host) (names []string) {
	for _, g := range h.Groups() {
		if g.Store == nil {
			continue
		}
		paused, _, err := consumerkeys.StorePaused(t.Context(), g.Store)
		require.NoError(t, err)
		if paused {
			names = append(names, g.Name)
		}
	}
	return names
}

func pauseProblems(h *kv.Host) []kv.Problem {
	return slices.DeleteFunc(h.Problems(), func(p kv.Problem) bool { return p.Code != "store_paused" })
}

func TestARestoreBesideItsSourceReportsWaitingConsumersAndStaysReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBilling(t, 1)
		trial := b.restoreByHand(b.storage, kv.RestoreArchiveOptions{Time: b.then})
		b.expect("acme")
		require.Empty(t, pauseProblems(trial), "nobody waits")

		b.work(trial)
		b.expect("acme")
		require.NoError(t, trial.Ready())
		problems := pauseProblems(trial)
		require.Len(t, problems, 2)
		require.Equal(t, []string{"acme"}, problems[1].Groups)
		require.Contains(t, problems[1].Next, "ledgerkv stream resume --all --group acme")

		b.resume(trial.DB("acme"))
		b.expect("acme", "acme")
		require.Equal(t, problems[:1], pauseProblems(trial))
	})
}

func TestATakeoverResumesTheRestoredStoresButNoPausedCopy(t *testing.T) {
	for name, byHand := range map[string]bool{"continuous": false, "by hand": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newBilling(t, 3)
				b.restore(b.Host(0), kv.GroupRestore{Name: "copy", From: "acme", Time: b.then})
				_, err := b.Host(0).Store("acme").ChangeAccess(t.Context(), 0, access.SetQuota(access.Quota{MaxKeys: 1}))
				require.NoError(t, err)
				time.Sleep(10 * time.Second)
				b.closeAll()
				var h *kv.Host
				if byHand {
					h = b.restoreByHand(nil, kv.RestoreArchiveOptions{})
					backUpWithTakeover(t, h, archive.Dir(t.TempDir()))
					require.Len(t, pausedStores(t, h), 3, "that was not the source's archive")
					backUpWithTakeover(t, h, b.storage)
				} else {
					h = b.restoreByHand(b.storage, kv.RestoreArchiveOptions{})
					time.Sleep(time.Minute)
				}
				require.Equal(t, []string{"copy"}, pausedStores(t, h))
			})
		})
	}
}

func backUpWithTakeover(t *testing.T, h *kv.Host, to archive.Storage) {
	_, err := h.Backup(t.Context(), archive.New(to, archive.Options{}), archive.BackupOptions{TakeOver: true})
	require.NoError(t, err)
}

func TestAStoreThatIsLoadedLaterWaitsForTheTakeoverToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBilling(t, 1)
		first := b.Host(0).Options().Groups[0].Name
		h := b.restoreByHand(b.storage, kv.RestoreArchiveOptions{Time: b.then, Groups: []string{first}})
		b.work(h)
		b.restore(h, kv.GroupRestore{Name: "acme", Time: b.then})
		b.expect("acme")
		b.closeAll()
		backUpWithTakeover(t, h, b.storage)
		b.expect("acme", "acme")
	})
}

func TestAStoreThatATrialLoadsFromItsCopyOfTheArchiveIsPaused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, dir := newBilling(t, 1), t.TempDir()
		copied := archive.Dir(dir)
		for _, folder := range []string{"data", "manifests"} {
			names, err := b.storage.List(t.Context(), folder)
			require.NoError(t, err)
			for _, name := range append(names, "latest") {
				data, err := b.storage.Get(t.Context(), name)
				require.NoError(t, err)
				require.NoError(t, copied.Put(t.Context(), name, data))
			}
		}
		first := b.Host(0).Options().Groups[0].Name
		h := b.restoreByHand(copied, kv.RestoreArchiveOptions{Time: b.then, Groups: []string{first}})
		time.Sleep(5 * time.Minute)
		c, err := archive.New(copied, archive.Options{}).Open(t.Context())
		require.NoError(t, err)
		require.Equal(t, h.Node().Lineage(), c.Lineage, "the trial owns the copy")
		b.work(h)
		b.restore(h, kv.GroupRestore{Name: "acme", Time: b.then})
		b.expect("acme")
	})
}
