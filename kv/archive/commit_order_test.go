package archive

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// step lets the writer make one request, and reports whether it has another.
func (s *stepper) step() bool {
	s.turn <- struct{}{}
	_, more := <-s.paused
	return more
}

func (s *stepper) finish() {
	for s.step() {
	}
}

// stallAtManifest runs the writer until it is about to store a manifest.
func (s *stepper) stallAtManifest(t *testing.T) {
	for !s.storing || !manifestName.MatchString(s.next) {
		require.True(t, s.step())
	}
}

// addExpired takes two full backups, so that a prune has files to remove.
func (f *fixture) addExpired() {
	f.backup(BackupOptions{})
	f.write(1)
	f.backup(BackupOptions{Full: true})
	f.write(1)
}

// commitFromFastClock leaves the generation that a prune with a fast clock would.
func (f *fixture) commitFromFastClock() {
	l, err := f.load(f.t.Context())
	require.NoError(f.t, err)
	l.Generation = time.Now().Add(7 * 24 * time.Hour).UnixNano()
	rivals, err := f.commit(f.t.Context(), &l, f.newWriter(nil).run)
	require.NoError(f.t, err)
	require.Empty(f.t, rivals)
}

// A slow backup finds two manifests above its own: the winner's, and one whose writer has yet to replace "latest".
// That writer finishes after each of the requests with which the slow backup starts over.
func TestABackupThatStartsOverSkipsNoUnfinishedCommit(t *testing.T) {
	for name, test := range map[string]struct{ prunes, wonLast bool }{
		"a backup of the same group":    {},
		"a prune":                       {prunes: true},
		"a prune after the last winner": {prunes: true, wonLast: true},
	} {
		t.Run(name, func(t *testing.T) {
			for requests, more := 0, true; more; requests++ {
				withFixture(t, func(t *testing.T, f *fixture) {
					f.addExpired()
					calls := 1
					if test.wonLast {
						calls = 2
					}
					slow := f.startStepper(f.store.ID, calls)
					for len(slow.reported) < calls-1 {
						slow.step()
					}
					f.write(1)
					slow.stallAtManifest(t)

					f.write(1)
					winner := f.startStepper(f.log.ID, 1)
					winner.finish()
					group := f.store.ID
					if test.prunes {
						group = 0
					}
					unfinished := f.startStepper(group, 1)
					for !unfinished.storing || unfinished.next != latestFile {
						require.True(t, unfinished.step())
					}

					for i := 0; i < requests && more; i++ {
						more = slow.step()
					}
					unfinished.finish()
					if more {
						slow.finish()
					}
					require.Len(t, slow.reported, calls)
					f.requireReported([]*stepper{slow, winner, unfinished})
					f.verify()
				})
			}
		})
	}
}

// A prune whose clock is behind the generation adds 1 to it, and so does a backup that outbids a reservation.
func TestAPruneSharesItsGenerationWithNoEarlierBackup(t *testing.T) {
	// The backup reserves its name after each of the prune's requests.
	for requests, more := 0, true; more; requests++ {
		withFixture(t, func(t *testing.T, f *fixture) {
			f.addExpired()
			f.commitFromFastClock()

			slow := f.startStepper(f.log.ID, 1)
			slow.stallAtManifest(t)
			prune := f.startStepper(0, 1)
			prune.stallAtManifest(t)
			outbidding := f.startStepper(f.store.ID, 1)
			for !isReservation(outbidding.next) {
				require.True(t, outbidding.step())
			}
			for i := 0; i < requests && more; i++ {
				more = prune.step()
			}
			outbidding.stallAtManifest(t)
			if more {
				prune.finish()
			}
			outbidding.step()
			slow.finish()
			outbidding.finish()
			f.requireReported([]*stepper{slow, outbidding})
			f.verify()
		})
	}
}

func TestAPruneRemovesNothingOnTheWordOfAnUnfinishedOne(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.addExpired()
		time.Sleep(3 * maxRun) // A sweep now removes every file that the manifest lacks.
		unfinished := f.startStepper(0, 1)
		defer unfinished.finish()
		unfinished.stallAtManifest(t)
		outbidding := f.startStepper(f.store.ID, 1)
		defer outbidding.finish()
		outbidding.stallAtManifest(t)
		unfinished.step()

		pruned, err := f.Prune(t.Context(), 0)
		require.NoError(t, err)
		require.NotZero(t, pruned.Files)
		outbidding.step()
		f.verify()
	})
}

// Another writer builds on a manifest whose writer has yet to list its rivals, replaces its copy, and prunes that.
func TestABackupDoesNotAddItsCopyAgainAfterAPrune(t *testing.T) {
	full := BackupOptions{Full: true}
	snapshot := BackupOptions{SnapshotEvery: time.Second}
	for i, test := range []struct {
		first      bool
		own, other BackupOptions
	}{{false, full, full}, {false, full, snapshot}, {false, snapshot, full}, {true, full, full}} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			for n, reached := 1, true; reached; n++ {
				withFixture(t, func(t *testing.T, f *fixture) {
					if !test.first {
						f.backup(BackupOptions{})
					}
					f.write(1)
					done := f.disk.at(n, func() error {
						f.write(1)
						other := &Archive{storage: f.disk, partBytes: f.partBytes, pageParts: f.pageParts}
						_, err := other.Backup(t.Context(), f, test.other)
						require.NoError(t, err)
						_, err = other.Prune(t.Context(), 0)
						require.NoError(t, err)
						return nil
					})
					result, err := f.Backup(t.Context(), f, test.own)
					reached = done()
					f.requireCurrent()
					if err != nil && test.own.Full && !test.first {
						require.ErrorIs(t, err, ErrConflict)
						require.False(t, slices.ContainsFunc(result.Groups, resultOf("kv")))
						return
					}
					require.NoError(t, err)
					require.Len(t, result.Groups, 2)
				})
			}
		})
	}
}

func TestABackupFailsIfASweepCanHaveRemovedItsFiles(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.backup(BackupOptions{})
		f.write(1)
		f.disk.before = func(name string) error {
			if manifestName.MatchString(name) {
				f.disk.before = nil
				time.Sleep(3 * maxRun)
				pruned, err := New(f.disk, Options{}).Prune(t.Context(), time.Hour)
				require.NoError(t, err)
				require.NotZero(t, pruned.Files)
			}
			return nil
		}
		result, err := f.Backup(t.Context(), f, BackupOptions{})
		require.ErrorContains(t, err, "took more than 48h")
		require.Empty(t, result.Groups)
		f.backup(BackupOptions{})
		f.requireCurrent()
	})
}

// The limit holds for each manifest of a run, also for one that it stores after a merge.
func TestABackupStoresNoManifestAfterItsTimeLimit(t *testing.T) {
	for _, merges := range []bool{false, true} {
		withFixture(t, func(t *testing.T, f *fixture) {
			f.backup(BackupOptions{})
			f.write(1)
			slow := f.startStepper(f.store.ID, 1)
			for !isReservation(slow.next) {
				require.True(t, slow.step())
			}
			if merges {
				f.startStepper(f.log.ID, 1).finish()
			}
			time.Sleep(3 * maxRun)
			pruned, err := f.Prune(t.Context(), 4*maxRun)
			require.NoError(t, err)
			require.NotZero(t, pruned.Files)
			slow.finish()
			require.Empty(t, slow.reported)
			f.verify()
		})
	}
}

func TestAWriterThatHasStalledGivesWayOnlyBriefly(t *testing.T) {
	withFixture(t, func(t *testing.T, _ *fixture) {
		resumed := time.Now()
		require.NoError(t, giveWay(t.Context(), resumed.Add(-time.Hour)))
		require.Less(t, time.Since(resumed), 2*time.Minute)
	})
}
