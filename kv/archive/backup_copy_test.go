package archive

import (
	"context"
	"errors"
	"maps"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// observed is a source that runs a function before each Describe.
type observed struct {
	*fixture
	before func()
}

func (o observed) Describe(ctx context.Context) (Cluster, error) {
	o.before()
	return o.fixture.Describe(ctx)
}

func (f *fixture) useKey(id string) {
	same := func(data []byte) ([]byte, error) { return data, nil }
	f.opts = Options{KeyID: id, Encrypt: same, Decrypt: same}
}

func isSnapshot(name string) bool { return path.Ext(name) == ".snapshot" }

func TestLogsAreArchivedDuringEveryCopy(t *testing.T) {
	for cause, arrange := range map[string]func(*fixture, *BackupOptions){
		"snapshot":  func(_ *fixture, o *BackupOptions) { o.SnapshotEvery = time.Second },
		"renewal":   func(_ *fixture, o *BackupOptions) { o.RenewAfter = time.Second },
		"full":      func(_ *fixture, o *BackupOptions) { o.Full = true },
		"key":       func(f *fixture, _ *BackupOptions) { f.useKey("new") },
		"gap":       func(f *fixture, _ *BackupOptions) { f.store.base = 6 },
		"new group": func(f *fixture, _ *BackupOptions) { f.addGroup("jobs", Machine) },
		"damage": func(f *fixture, _ *BackupOptions) {
			maps.DeleteFunc(f.disk.files, func(name string, _ []byte) bool { return isSnapshot(name) })
		},
	} {
		t.Run(cause, func(t *testing.T) {
			withFixture(t, func(t *testing.T, f *fixture) {
				f.backup(BackupOptions{})
				opts := BackupOptions{Interval: 7 * time.Second}
				arrange(f, &opts)
				time.Sleep(time.Second)
				f.disk.before = func(name string) error {
					if isSnapshot(name) {
						time.Sleep(time.Minute)
					}
					return nil
				}
				began := time.Now()
				updated := began
				result, err := f.Backup(t.Context(), observed{f, func() {
					require.LessOrEqual(t, time.Since(updated), opts.Interval)
					updated = time.Now()
					for _, g := range f.catalog().Series[0].Groups {
						if cause != "gap" || g.Name != "kv" {
							require.EqualValues(t, len(f.group(g.Name).records), last(g.Ranges).LastIndex)
						}
					}
					f.write(1)
				}}, opts)
				require.NoError(t, err)
				require.GreaterOrEqual(t, result.Time.Sub(began), 2*time.Minute)
				require.Zero(t, f.open)
				f.requireCurrent()

				copied := result.Groups[0]
				if cause == "new group" {
					copied = result.Groups[2]
				} else {
					require.Equal(t, 6, f.restore(Target{})["kv"].snapshot)
				}
				require.EqualValues(t, len(f.group(copied.Name).records), copied.Index)
				require.Equal(t, cause != "snapshot" && cause != "renewal", copied.Full)
				require.Equal(t, cause == "gap", copied.Gap)
			})
		})
	}
}

// The other writer takes a backup during each upload of a snapshot, and before several commits.
func TestABusyWriterRestartsNoCopy(t *testing.T) {
	for _, opts := range []BackupOptions{{Full: true}, {TakeOver: true}} {
		withFixture(t, func(t *testing.T, f *fixture) {
			f.backup(BackupOptions{})
			busy := *f
			busy.Archive = &Archive{storage: &memory{files: f.disk.files}, partBytes: 300, pageParts: 3}
			if opts.TakeOver {
				f.cluster = Cluster{Name: "orders", Timeline: 5, Lineage: []string{"b", "a"}}
			}
			snapshotFiles := 0
			conflicts := 0
			f.disk.before = func(name string) error {
				switch {
				case isSnapshot(name):
					snapshotFiles++
				case snapshotFiles > 0 && conflicts < 8 && strings.HasPrefix(name, manifestDir+"/"):
					conflicts++
				default:
					return nil
				}
				f.write(1)
				_, _ = busy.Backup(t.Context(), &busy, BackupOptions{}) // It is refused after the takeover.
				return nil
			}
			result := f.backup(opts)
			require.True(t, result.Groups[0].Full && result.Groups[1].Full)
			require.Equal(t, 2, snapshotFiles)
			require.Equal(t, f.cluster.Lineage, f.catalog().Lineage)
			f.verify()
			if opts.Full {
				f.requireCurrent()
				require.Len(t, f.catalog().Series[0].Groups[0].Ranges, 2)
			}
		})
	}
}

func TestAFailedFullCopyIsReportedAndStaysDue(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.useKey("old")
		f.backup(BackupOptions{})
		f.useKey("new")
		f.write(1)
		f.disk.before = func(name string) error {
			if isSnapshot(name) {
				return errors.New("refused")
			}
			return nil
		}
		result, err := f.Backup(t.Context(), f, BackupOptions{})
		require.ErrorContains(t, err, "refused")
		require.Equal(t, []GroupResult{{Name: "log", Index: 6, Revision: 6, Full: true}}, result.Groups)
		f.requireCurrent()

		f.disk.before = nil
		f.useKey("old")
		require.True(t, f.backup(BackupOptions{}).Groups[0].Full, "the last increment needs the new key")
	})
}
