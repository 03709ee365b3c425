package conformance_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/node"
)

// agesKeep is the age limit of the groups that writeAging fills. Their data is gone at most agesLate after that.
const agesKeep, agesLate = time.Minute, 20 * time.Second

// writeAging creates a log and a store, and writes to them and to the declared groups.
func writeAging(t *testing.T, h *kv.Host) {
	groups := []kv.NewGroup{{Name: "logins", Log: true, KeepFor: agesKeep}, {Name: "users", KeepHistory: agesKeep}}
	for _, g := range groups {
		_, err := h.CreateGroup(t.Context(), g)
		require.NoError(t, err)
	}
	for _, name := range []string{"log", "logins"} {
		_, err := h.Log(name).Append(t.Context(), []byte("entry"))
		require.NoError(t, err)
	}
	for _, name := range []string{"kv", "kv", "users", "users"} {
		_, err := h.Store(name).Put(t.Context(), []byte("key"), nil)
		require.NoError(t, err)
	}
}

// expiredGroups returns the groups that have dropped the first write of writeAging, among those named.
func expiredGroups(t *testing.T, h *kv.Host, among ...string) (names []string) {
	for _, g := range h.Groups() {
		expired := g.Group.First() > 1
		if g.Store != nil {
			status, err := g.Store.Status(t.Context())
			require.NoError(t, err)
			expired = status.Compacted > 1
		}
		if expired && slices.Contains(among, g.Name) {
			names = append(names, g.Name)
		}
	}
	return names
}

func TestAgesOutliveTheReplicas(t *testing.T) {
	for name, replace := range map[string]func(*kvtest.Cluster){
		"rollout": rollAll,
		"rollout and restart": func(c *kvtest.Cluster) {
			green := switchAll(c)
			time.Sleep(6 * time.Second) // until the first save of the history file
			c.StopReplicas(green...)
			for _, i := range green {
				c.Restart(i)
			}
		},
		"restore": func(c *kvtest.Cluster) {
			c.StopReplicas(c.Replicas()...)
			time.Sleep(time.Hour) // The nodes can't tell this from a wrong clock.
			c.AddReplicas(3)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newBackupTest(t, 3, kvtest.Options{Voters: 3, Configure: func(_ int, opts *kv.HostOptions) {
					opts.Groups[0].KeepHistory = agesKeep
					opts.Groups[1].KeepFor = agesKeep
				}}, &kv.ArchiveOptions{RestoreIfEmpty: true})
				groups := []string{"log", "logins"}
				if name != "restore" { // A restore discards the history.
					groups = append(groups, "kv", "users")
				}
				writeAging(t, b.Host(0))
				for range 2 {
					time.Sleep(agesKeep / 3)
					require.Empty(t, expiredGroups(t, b.Host(b.Replicas()[0]), groups...))
					replace(b.Cluster)
				}
				time.Sleep(agesKeep/3 + agesLate)
				require.ElementsMatch(t, groups, expiredGroups(t, b.Host(b.Replicas()[0]), groups...))
			})
		})
	}
}

func TestARestoreByHandKeepsTheAges(t *testing.T) {
	bothSources(t, 1, kvtest.Options{}, func(t *testing.T, b *backupTest) {
		writeAging(t, b.Host(0))
		time.Sleep(time.Second)
		_, err := b.backup(archive.BackupOptions{})
		require.NoError(t, err)
		point := time.Now()
		time.Sleep(agesKeep * 2 / 3)
		_, err = b.Host(0).Log("logins").Append(t.Context(), []byte("later"))
		require.NoError(t, err)
		_, err = b.backup(archive.BackupOptions{})
		require.NoError(t, err)

		restore := func(to time.Time) *kv.Host {
			files := disk.New(1)
			opts := kv.RestoreArchiveOptions{Dir: "data", FS: files, Time: to}
			_, err := kv.RestoreArchive(t.Context(), b.archive, opts)
			require.NoError(t, err)
			like := b.Host(0).Options()
			h, err := kv.OpenHost(t.Context(), kv.HostOptions{
				Groups: like.Groups,
				Node:   node.Options{Dir: "data", FS: files, Clock: like.Node.Clock, Logger: like.Node.Logger},
			})
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, h.Stop()) })
			return h
		}
		latest, earlier := restore(time.Time{}), restore(point)
		time.Sleep(agesKeep / 4)
		require.Empty(t, expiredGroups(t, latest, "logins"))
		time.Sleep(agesKeep/12 + agesLate)
		require.NotEmpty(t, expiredGroups(t, latest, "logins"))
		require.EqualValues(t, 1, earlier.Group("logins").First(), "at an earlier point, the ages start again")
	})
}
