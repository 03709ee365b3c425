package archive

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var harms = map[string]func(files map[string][]byte, name string){
	"flip": func(files map[string][]byte, name string) {
		files[name] = bytes.Clone(files[name])
		files[name][len(files[name])/2] ^= 1
	},
	"truncate": func(files map[string][]byte, name string) { files[name] = files[name][:len(files[name])-1] },
	"empty":    func(files map[string][]byte, name string) { files[name] = nil },
	"remove":   func(files map[string][]byte, name string) { delete(files, name) },
}

func TestEveryDamagedFileIsNamed(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.store.retained = 5
		f.backup(BackupOptions{})
		f.write(20)
		f.backup(BackupOptions{})
		intact, kinds := f.disk.files, map[string]bool{}
		for name := range intact {
			kinds[strings.Split(name, "/")[0]+path.Ext(name)] = true
			for harm, apply := range harms {
				f.disk.files = maps.Clone(intact)
				apply(f.disk.files, name)
				_, verifyErr := f.Verify(t.Context())
				readers, restoreErr := f.readers(Target{})
				for _, r := range readers {
					restoreErr = errors.Join(restoreErr, r.readAll(t.Context()))
				}
				for _, err := range []error{verifyErr, restoreErr} {
					var damage *DamageError
					require.ErrorAs(t, err, &damage, "%s %s", harm, name)
					require.Equal(t, name, damage.File, harm)
					require.Equal(t, 1, strings.Count(err.Error(), "archive: file"), "%s: %v", harm, err)
				}
			}
		}
		require.Len(t, kinds, 5)
	})
}

func TestOneCopyOfTheManifestIsEnough(t *testing.T) {
	for _, harm := range harms {
		for _, copyName := range []bool{true, false} {
			withFixture(t, func(t *testing.T, f *fixture) {
				f.history(2)
				name := latestFile
				if !copyName {
					l, err := f.load(t.Context())
					require.NoError(t, err)
					name = l.highestName
				}
				harm(f.disk.files, name)
				_, err := f.Prune(t.Context(), 0)
				require.ErrorContains(t, err, name)

				f.opts.Salvage = true
				require.Equal(t, 19, f.restore(Target{})["kv"].to)
				f.opts.Salvage = false
				require.Contains(t, f.backup(BackupOptions{}).Repaired, name)
				f.requireLatest(19)
			})
		}
	}
}

func TestAFullBackupNeedsNoDamagedFile(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.history(3)
		maps.DeleteFunc(f.disk.files, func(name string, _ []byte) bool { return strings.HasPrefix(name, dataDir) })
		f.backup(BackupOptions{Full: true})
		require.Equal(t, map[string]span{"kv": {26, 26, 26}, "log": {0, 0, 26}}, f.restore(Target{}))
		_, err := f.Prune(t.Context(), 0)
		require.NoError(t, err)
		f.verify()
	})
}

func TestANewerFormatIsNotDamage(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		data := []byte(magicPrefix + "3\n{}\n")
		f.disk.files[latestFile] = fmt.Appendf(data, "%x\n", sha256.Sum256(data))
		_, err := f.Backup(t.Context(), f, BackupOptions{})
		require.ErrorIs(t, err, errNewerFormat)
		require.Len(t, f.disk.files, 1)
	})
}

// operations are what a writer can do to an archive whose source is at entry 28.
var operations = map[string]func(f *fixture) error{
	"backup": func(f *fixture) error {
		_, err := f.Backup(f.t.Context(), f, BackupOptions{SnapshotEvery: time.Second})
		return err
	},
	"full backup": func(f *fixture) error {
		_, err := f.Backup(f.t.Context(), f, BackupOptions{Full: true})
		return err
	},
	"prune": func(f *fixture) error {
		_, err := f.Prune(f.t.Context(), time.Second)
		return err
	},
}

// atEveryStep runs a test with a new archive for n = 1, 2, ..., until it returns false.
func atEveryStep(t *testing.T, runs int, test func(t *testing.T, f *fixture, n int) (reached bool)) {
	for n, reached := 1, true; reached; n++ {
		withFixture(t, func(t *testing.T, f *fixture) {
			f.history(runs)
			f.write(2)
			reached = test(t, f, n)
		})
	}
}

func TestAnInterruptedRunDamagesNothing(t *testing.T) {
	for name, operation := range operations {
		t.Run(name, func(t *testing.T) {
			atEveryStep(t, 3, func(t *testing.T, f *fixture, n int) bool {
				f.disk.before = func(string) error { // the process is gone from the nth step on
					if n--; n <= 0 {
						return errors.New("killed")
					}
					return nil
				}
				err := operation(f)
				f.disk.before = nil
				f.verify()
				require.Contains(t, []int{26, 28}, f.restore(Target{})["kv"].to)
				if err == nil && name != "prune" {
					f.requireLatest(28)
				}
				f.backup(BackupOptions{})
				f.requireLatest(28)
				return n <= 0
			})
		})
	}
}

func TestAnInterruptedFirstRunCanBeRepeated(t *testing.T) {
	atEveryStep(t, 0, func(t *testing.T, f *fixture, n int) bool {
		reached := f.disk.at(n, func() error { return errors.New("killed") })
		_ = operations["backup"](f)
		defer func() { f.backup(BackupOptions{}); f.requireLatest(7) }()
		again := reached()
		if _, err := f.Verify(t.Context()); err != nil {
			require.Equal(t, ErrEmpty.Error(), err.Error())
		}
		return again
	})
}

// A whole operation of a second writer runs before each step of the first.
func TestConcurrentWritersLoseNothing(t *testing.T) {
	for firstName, first := range operations {
		for secondName, second := range operations {
			t.Run(firstName+" and "+secondName, func(t *testing.T) {
				atEveryStep(t, 3, func(t *testing.T, f *fixture, n int) bool {
					want := 26
					if firstName != "prune" {
						want = 28
					}
					reached := f.disk.at(n, func() error {
						if f.write(1); secondName != "prune" {
							want = 29
						}
						require.NoError(t, second(f))
						return nil
					})
					require.NoError(t, first(f))
					again := reached()
					f.verify()
					require.GreaterOrEqual(t, f.restore(Target{})["kv"].to, want, "step %d", n)
					return again
				})
			})
		}
	}
}
