package archive

import (
	"maps"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOlderReleasesAreKeptFromManifestsThatTheyWouldMisread(t *testing.T) {
	for name, change := range map[string]func(*series){
		"abandoned":  func(s *series) { s.Abandoned = true },
		"incomplete": func(s *series) { s.Until = 0 },
		"placed":     func(s *series) { s.Groups[0].Placement = new(Placement) },
		"dropped":    func(s *series) { s.Groups[0].DroppedAt = 1 },
	} {
		m := copiedTo(5)
		require.Equal(t, magic, m.magic())
		change(m.Series[0])
		require.Equal(t, magic2, m.magic(), name)
	}
}

func TestAnInconsistentManifestIsDamage(t *testing.T) {
	for name, change := range map[string]func(*manifest){
		"another name":    func(m *manifest) { m.Sequence++ },
		"no group":        func(m *manifest) { m.Series[0].Groups = nil },
		"no segment size": func(m *manifest) { m.Series[0].Groups[0].SegmentSize = 0 },
		"no chain":        func(m *manifest) { m.Series[0].Groups[0].Chains = nil },
		"no snapshot":     func(m *manifest) { m.Series[0].Groups[0].Chains[0].Checkpoints = nil },
	} {
		withFixture(t, func(t *testing.T, f *fixture) {
			m := copiedTo(5)
			f.storeManifests(m)
			file := m.name()
			change(m)
			require.NoError(t, f.putManifest(t.Context(), file, m))
			_, err := f.Open(t.Context())
			require.ErrorAs(t, err, new(*DamageError), name)
		})
	}
}

func TestAConfirmedBackupSupersedesAnEarlierUnconfirmedOne(t *testing.T) {
	withFixture(t, func(_ *testing.T, f *fixture) {
		for _, unconfirmed := range []bool{false, true, false} {
			f.cluster.Unconfirmed = unconfirmed
			f.history(1)
		}
		f.requireLatest(26)
	})
}

func TestAnOutdatedManifestInMemoryDoesNotReplaceALostOne(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.backup(BackupOptions{})
		other := *f
		other.restart()
		other.history(1)
		harms["flip"](f.disk.files, latestFile)
		harms["flip"](f.disk.files, other.seen.Load().name)
		require.ErrorContains(t, operations["backup"](f), "no copy of the manifest is intact")
	})
}

func TestAContinuousBackupReportsADamagedCopyOfTheManifest(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.backup(BackupOptions{})
		harms["flip"](f.disk.files, latestFile)
		require.Contains(t, f.backup(BackupOptions{SkipCheck: true}).Repaired, latestFile)
	})
}

func TestADeletedManifestIsNotRecalledWithoutItsFiles(t *testing.T) {
	withFixture(t, func(_ *testing.T, f *fixture) {
		f.backup(BackupOptions{})
		maps.DeleteFunc(f.disk.files, func(name string, _ []byte) bool {
			return !strings.HasPrefix(name, dataDir) || isSnapshot(name)
		})
		f.backup(BackupOptions{SkipCheck: true})
		f.requireLatest(5)
	})
}

// Only the file "latest" shows that a manifest is late, and that file can be lost.
func TestTheNextCommitReplacesALateManifest(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.storeManifests(numbered(0, 5), numbered(0, 5), numbered(1, 4))
		f.backup(BackupOptions{})
		delete(f.disk.files, latestFile)
		f.opts.Salvage = true
		require.Equal(t, 5, f.restore(Target{})["kv"].to)
	})
}
