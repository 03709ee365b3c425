package undo_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/table"
	"github.com/ledgerkv/ledgerkv/kv/undo"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

func (f *fixture) count(prefix string) int { return len(strings.Fields(f.content(prefix))) }

func TestAnUndoToAPointRefusesToReviveSeveralDeletes(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		f.fill("a/acme/", 12)
		good := f.write("a/leaked=1")
		before := time.Now()
		time.Sleep(time.Second)
		f.write("a/acme/")
		f.write("a/leaked")
		for _, opts := range []undo.Options{{Revision: good}, {Revision: good, OnlyMissing: true}, {Time: before}} {
			opts.Prefix = []byte("a/")
			result, err := undo.Prefix(f.ctx, f.Client(), opts)
			require.ErrorIs(t, err, undo.ErrSeveralDeletes)
			require.ErrorContains(t, err, "(12 from 3, 1 from 4); set Delete to the ID of one, or ReviveAll")
			require.Len(t, result.Deletes, 2)
			require.Empty(t, f.content("a/"))
		}
		_, err := undo.Prefix(f.ctx, f.store, undo.Options{Prefix: []byte("a/acme/"), Revision: good})
		require.NoError(t, err)
		require.Equal(t, 12, f.count("a/"))

		for i := range 12 { // A series is one delete.
			f.write(fmt.Sprintf("a/acme/%05d", i))
		}
		_, err = undo.Prefix(f.ctx, f.store, undo.Options{Prefix: []byte("a/acme/"), Revision: good})
		require.NoError(t, err)
		f.write("a/acme/")
		_, err = undo.Prefix(f.ctx, f.store, undo.Options{All: true, Revision: good, ReviveAll: true})
		require.NoError(t, err)
		require.Equal(t, 13, f.count("a/"))
	})
}

func TestARefusalListsTheOldestHundredDeletes(t *testing.T) {
	const deletes, listed = 103, 100
	for name, keyOf := range map[string]func(int) int{
		"oldest key first": func(i int) int { return i },
		"oldest key last":  func(i int) int { return deletes - 1 - i },
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 1, nil, func(t *testing.T, f *fixture) {
				good := f.fill("a/", deletes)
				var want, got []kv.Revision
				for i := range deletes {
					time.Sleep(2 * time.Second) // A pause ends a series.
					want = append(want, f.write(fmt.Sprintf("a/%05d", keyOf(i))))
				}
				result, err := undo.Prefix(f.ctx, f.store, undo.Options{Prefix: []byte("a/"), Revision: good})
				require.ErrorIs(t, err, undo.ErrSeveralDeletes)
				for _, d := range result.Deletes {
					got = append(got, d.Revision)
				}
				require.Equal(t, want[:listed], got)
			})
		})
	}
}

func TestADeleteInStepsReturnsWithoutWhatOthersDeletedBetweenThem(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		const n = 2*paging.DeleteStepKeys + 50
		f.fill("a/", n)
		var between sync.Once
		remove := func(ctx context.Context, op model.Op) (model.DeleteResult, error) {
			defer between.Do(func() {
				f.write("a/02000")
				f.write("a/02001=newer a/02001x=new")
			})
			return f.store.DeleteRange(ctx, op.Range.From, op.Range.To)
		}
		_, err := paging.DeleteInSteps(f.ctx, model.DeletePrefix([]byte("a/")), f.store.Range, remove)
		require.NoError(t, err)
		f.write("a/00001=later a/00002=later")
		require.NoError(t, f.store.Compact(f.ctx, f.write("a/00002")))

		found, _ := f.deletes(undo.DeletesOptions{})
		require.Len(t, found.Deletes, 1)
		_, err = undo.Prefix(f.ctx, f.Client(), undo.Options{Delete: found.Deletes[0].ID})
		require.NoError(t, err)
		require.Equal(t, n-1, f.count("a/"))
		require.Equal(t, "a/00001=later", f.content("a/00001")+f.content("a/00002")+f.content("a/02000"))
		require.Equal(t, "a/02001=newer a/02001x=new", f.content("a/02001"))
	})
}

func TestASmallDeleteJustAfterALargeOneInATableIsAnother(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		rows, _ := f.newTable("t", 41)
		require.NoError(t, kv.Update(f.ctx, f.store, func(tx *kv.Tx) error {
			for i := range 40 {
				rows.Delete(tx, i)
			}
			return nil
		}))
		require.NoError(t, rows.On(f.store).Delete(f.ctx, 40))
		_, parts := f.parts()
		require.Equal(t, []string{"[t/:40]", "[t/:1]"}, parts)
	})
}

func TestADeleteIsTakenBackFromTheArchiveAfterTheLogHasLostIt(t *testing.T) {
	run(t, 1, shortLog, func(t *testing.T, f *fixture) {
		backups := archive.New(archive.Dir(t.TempDir()), archive.Options{})
		backUp := func() {
			_, err := f.Host(0).Backup(f.ctx, backups, archive.BackupOptions{})
			require.NoError(t, err)
		}
		rows, _ := f.newTable("t", 12)
		backUp()
		_, err := rows.Query().To(11).Delete(f.ctx, f.store, table.BulkOptions{BatchRows: 4})
		require.NoError(t, err)
		d, _ := f.parts()
		require.NoError(t, rows.On(f.store).Delete(f.ctx, 11))
		backUp()
		require.NoError(t, f.store.Compact(f.ctx, f.write("other=1")))
		f.trimLog()
		require.NoError(t, rows.On(f.store).Put(f.ctx, 3, "again")) // Only the store knows of this.
		require.NoError(t, rows.On(f.store).Delete(f.ctx, 3))

		_, err = undo.Prefix(f.ctx, f.store, undo.Options{Delete: d.ID})
		require.ErrorIs(t, err, undo.ErrUnavailable)
		result, err := undo.Prefix(f.ctx, f.store, undo.Options{Delete: d.ID, Archive: backups})
		require.NoError(t, err)
		require.Equal(t, undo.FromArchive, result.Origin)
		require.Equal(t, map[undo.Action]uint64{undo.Create: 10}, result.Keys)
	})
}

func TestADeleteWhoseMiddleIsInNoLogIsRefused(t *testing.T) {
	for _, compact := range []bool{false, true} {
		t.Run(fmt.Sprint("compact=", compact), func(t *testing.T) {
			run(t, 1, shortLog, func(t *testing.T, f *fixture) {
				backups := archive.New(archive.Dir(t.TempDir()), archive.Options{})
				backUp := func() {
					_, err := f.Host(0).Backup(f.ctx, backups, archive.BackupOptions{})
					require.NoError(t, err)
				}
				rows, _ := f.newTable("t", 6)
				backUp()
				var steps []kv.Revision
				progress := func(deleted int) {
					now := f.write("other=1")
					steps = append(steps, now-1)
					if deleted == 4 && compact {
						require.NoError(t, f.store.Compact(f.ctx, now))
					}
					switch deleted {
					case 2:
						backUp()
					case 4:
						f.trimLog()
					}
				}
				_, err := rows.Query().Delete(f.ctx, f.store, table.BulkOptions{BatchRows: 2, Progress: progress})
				require.NoError(t, err)
				_, err = undo.Prefix(f.ctx, f.store, undo.Options{Delete: fmt.Sprint(steps[0], "-", steps[2]), Archive: backups})
				require.ErrorIs(t, err, undo.ErrUnavailable)
				require.ErrorContains(t, err, "some steps")
				require.Empty(t, f.content("t/row/"))
			})
		})
	}
}

// bubbleClock is a node.Clock for a synctest bubble, in which the default one is negative.
type bubbleClock struct{ start time.Time }

func (c bubbleClock) Monotonic() raft.Monotonic { return raft.Monotonic(time.Since(c.start) + 1) }
func (bubbleClock) Wall() int64                 { return time.Now().UnixNano() }

func TestAnUndoDoesNotFollowTheTimelineOfARestoredCopy(t *testing.T) {
	run(t, 1, shortLog, func(t *testing.T, f *fixture) {
		backups := archive.New(archive.Dir(t.TempDir()), archive.Options{})
		backUp := func(h *kv.Host) {
			time.Sleep(time.Second)
			_, err := h.Backup(f.ctx, backups, archive.BackupOptions{TakeOver: true})
			require.NoError(t, err)
		}
		f.fill("a/", 12)
		backUp(f.Host(0))

		files := disk.New(1)
		restored, err := kv.RestoreArchive(f.ctx, backups, kv.RestoreArchiveOptions{Dir: "data", FS: files, Node: "new"})
		require.NoError(t, err)
		store, log := kv.StoreGroup(1, "kv"), kv.LogGroup(2, "log")
		shortLog(&store)
		log.SegmentSize = 1 << 20
		other, err := kv.OpenHost(f.ctx, kv.HostOptions{
			Node: node.Options{
				Dir: "data", FS: files, Owners: 1, ID: restored.Node, Cluster: restored.Cluster,
				Clock: bubbleClock{time.Now()}, Logger: slog.New(slog.DiscardHandler),
			},
			Groups: []kv.GroupOptions{store, log},
		})
		require.NoError(t, err)
		_, err = other.Store("kv").Put(f.ctx, []byte("other"), nil)
		require.NoError(t, err)
		backUp(other)
		require.NoError(t, other.Close())

		backUp(f.Host(0))
		mistake := f.write("a/")
		backUp(f.Host(0))
		require.NoError(t, f.store.Compact(f.ctx, f.write("other=1")))
		f.trimLog()
		_, err = undo.Prefix(f.ctx, f.store, undo.Options{Delete: fmt.Sprint(mistake), Archive: backups})
		require.NoError(t, err)
		require.Equal(t, 12, f.count("a/"))
	})
}

func TestKeysThatWentWhileNothingRecordedItNeedReviveAll(t *testing.T) {
	run(t, 1, shortLog, func(t *testing.T, f *fixture) {
		opts := undo.Options{Prefix: []byte("a/"), Revision: f.write("a/1=1 a/2=2")}
		opts.Archive = archive.New(archive.Dir(t.TempDir()), archive.Options{})
		_, err := f.Host(0).Backup(f.ctx, opts.Archive, archive.BackupOptions{})
		require.NoError(t, err)
		f.write("a/")
		require.NoError(t, f.store.Compact(f.ctx, f.write("other=1")))
		f.trimLog()
		result, err := undo.Prefix(f.ctx, f.store, opts)
		require.ErrorContains(t, err, "2 from unknown deletes")
		require.True(t, result.Gap)
		opts.ReviveAll = true
		_, err = undo.Prefix(f.ctx, f.store, opts)
		require.NoError(t, err)
	})
}

func TestDeletedRowsWithTTLsAreFoundInASnapshotsHistory(t *testing.T) {
	run(t, 1, shortLog, func(t *testing.T, f *fixture) {
		a := f.newAccounts()
		f.putRows(a, time.Hour, "acme/1=a acme/2=b acme/3=c")
		f.deleteRows(a)
		f.trimLog()
		found, _ := f.deletes(undo.DeletesOptions{})
		require.Len(t, found.Deletes, 1)
		_, err := undo.Prefix(f.ctx, f.store, undo.Options{Delete: found.Deletes[0].ID})
		require.NoError(t, err)
		require.Equal(t, "acme/1=a acme/2=b acme/3=c", f.rowsOf(a))
	})
}

func TestAnIDMustNameADelete(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		longest := strings.Repeat("k", kvlimit.MaxKeyBytes)
		f.write("a/1=1 " + longest + "=2")
		f.write("a/1")
		f.write("k")
		f.write("b=1")
		for id, want := range map[string]string{
			"4": "no delete at revision 4", "9": "no delete at revision 9", "2-3": "steps of one delete",
			"x": "expected the ID", "3-2": "expected the ID", "2@7": "former store",
		} {
			_, err := undo.Prefix(f.ctx, f.store, undo.Options{Delete: id})
			require.ErrorContains(t, err, want)
		}
		_, err := undo.Prefix(f.ctx, f.store, undo.Options{Delete: "3"})
		require.NoError(t, err)
		require.Equal(t, "b=1 "+longest+"=2", f.content(""))
	})
}

// limitedClient returns the client of a user who has rights on a/ alone, and so can't read the log.
func (f *fixture) limitedClient() *client.Client {
	role := access.Role{Name: "app"}
	for _, text := range []string{"read kv:a/*", "write kv:a/*", "lease kv"} {
		rule, err := access.ParseRule(text)
		require.NoError(f.t, err)
		role.Rules = append(role.Rules, rule)
	}
	token := rand.Text()
	_, err := f.store.ChangeAccess(f.ctx, 0,
		access.SetUser(access.User{Name: "root", Roles: []string{"admin"}}),
		access.SetToken(access.Token{User: "root", Hash: access.HashToken(rand.Text())}),
		access.SetRole(role),
		access.SetUser(access.User{Name: "app", Roles: []string{"app"}}),
		access.SetToken(access.Token{User: "app", Hash: access.HashToken(token)}))
	require.NoError(f.t, err)
	return f.ClientWith(client.Options{Token: token})
}

func TestWithoutTheLogAnUndoStillRefusesAndReportsWhatItCannotKnow(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		app := f.limitedClient()
		lease, err := app.Grant(f.ctx, time.Hour)
		require.NoError(t, err)
		_, err = app.PutWith(f.ctx, []byte("a/leased"), nil, kv.PutOptions{Lease: lease})
		require.NoError(t, err)
		opts := undo.Options{Prefix: []byte("a/"), Revision: f.write("a/1=1 a/2=2 a/3=3")}
		f.write("a/1 a/2")
		f.write("a/3")
		require.NoError(t, app.Revoke(f.ctx, lease))

		_, err = undo.Prefix(f.ctx, app, opts)
		require.ErrorIs(t, err, undo.ErrSeveralDeletes)
		opts.ReviveAll = true
		result, err := undo.Prefix(f.ctx, app, opts)
		require.ErrorIs(t, err, undo.ErrIncomplete)
		require.Equal(t, map[undo.Action]uint64{undo.Create: 3, undo.SkipDeadlineUnknown: 1}, result.Keys)
	})
}

func TestTheKeysOfARevokedLeaseReturnUntilItsDeadline(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		require.NoError(t, f.store.GrantID(f.ctx, 1, 10*time.Minute))
		good, err := f.store.PutWith(f.ctx, []byte("a/key"), nil, kv.PutOptions{Lease: 1})
		require.NoError(t, err)
		time.Sleep(5 * time.Minute) // The lease clock of an idle store lags.
		require.NoError(t, f.store.Revoke(f.ctx, 1))
		time.Sleep(time.Minute)
		f.undo(undo.Options{Revision: good, OnlyMissing: true})
		time.Sleep(4*time.Minute - time.Second)
		require.Equal(t, "a/key=", f.content("a/"))
		time.Sleep(3 * time.Second)
		require.Empty(t, f.content("a/"))
		result, _ := f.undo(undo.Options{Revision: good, OnlyMissing: true})
		require.Equal(t, map[undo.Action]uint64{undo.SkipLeaseEnded: 1}, result.Keys)
	})
}
