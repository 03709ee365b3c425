package table_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/table"
	"github.com/ledgerkv/ledgerkv/kv/undo"
)

// billing is a store with tables whose keys are too narrow for any large leap.
type billing struct {
	t       *testing.T
	host    *kv.Host
	storage archive.Storage
	// dropped is dropped after the point, and late begins after it. tickets never has a row.
	invoices, dropped, late, tickets *table.Table[int16, string]
	last                             map[*table.Table[int16, string]]int16
	// point is the time to go back to, and revision the store's revision then.
	point    time.Time
	revision kv.Revision
}

func newBilling(t *testing.T, name string) *billing {
	b := &billing{t: t, storage: archive.Dir(t.TempDir()), last: map[*table.Table[int16, string]]int16{}}
	b.invoices = table.New[int16, string]("invoices")
	b.dropped = table.New[int16, string]("shop/dropped")
	b.late = table.New[int16, string]("late")
	b.tickets = table.New[int16, string]("tickets")
	b.host = kvtest.NewWith(t, 3, kvtest.Options{Voters: 3, Configure: func(_ int, o *kv.HostOptions) {
		o.Archive = kv.ArchiveOptions{Storage: b.storage}
	}}).Host(0)
	ctx := t.Context()
	if name != "kv" {
		_, err := b.host.CreateGroup(ctx, kv.NewGroup{Name: name, Replicas: 3})
		require.NoError(t, err)
	}
	db := b.host.DB(name)
	b.draw(db, b.invoices, b.dropped, b.tickets)
	var err error
	b.revision, err = db.Put(ctx, []byte("cursor/last-id"), []byte("1"))
	require.NoError(t, err)
	time.Sleep(10 * time.Second)
	b.point = time.Now()
	time.Sleep(time.Second)

	require.NoError(t, b.invoices.On(db).Put(ctx, 500, "imported"))
	b.draw(db, b.invoices, b.dropped, b.dropped, b.late, b.tickets)
	require.NoError(t, b.dropped.Drop(ctx, db, table.BulkOptions{}))
	_, err = db.Put(ctx, []byte("cursor/last-id"), []byte("2"))
	require.NoError(t, err)
	time.Sleep(10 * time.Second)
	return b
}

// draw requires that the next ID of each table is a new one, and near the last.
func (b *billing) draw(db kv.DB, tables ...*table.Table[int16, string]) {
	b.t.Helper()
	for i, rows := range tables {
		id, err := table.NextID(b.t.Context(), db, rows)
		require.NoError(b.t, err)
		require.Greater(b.t, id, b.last[rows], "table %d", i)
		require.Less(b.t, id, b.last[rows]+510, "table %d", i)
		b.last[rows] = id
		if rows != b.tickets {
			require.NoError(b.t, rows.On(db).Create(b.t.Context(), id, "open"))
		}
	}
}

// requireBack requires that the keys have gone back, and the IDs have not.
func (b *billing) requireBack(db kv.DB) {
	b.t.Helper()
	cursor, err := db.Get(b.t.Context(), []byte("cursor/last-id"))
	require.NoError(b.t, err)
	require.Equal(b.t, "1", string(cursor.Value), "this key is no table's")
	b.draw(db, b.invoices, b.dropped, b.late, b.tickets)
}

func TestAnUndoTakesNoIDBack(t *testing.T) {
	t.Parallel()
	for _, origin := range []undo.Origin{undo.FromHistory, undo.FromArchive, undo.FromLog} {
		synctest.Test(t, func(t *testing.T) {
			b := newBilling(t, "kv")
			opts := undo.Options{All: true, Overwrite: true, Time: b.point}
			switch origin {
			case undo.FromHistory:
				opts.Time = time.Time{}
				opts.Revision = b.revision
			case undo.FromArchive:
				opts.Archive = archive.New(b.storage, archive.Options{})
			case undo.FromLog: // The program has gone on, with a new counter.
				_, err := table.NextID(t.Context(), b.host.DB("kv"), b.dropped)
				require.NoError(t, err)
			}
			result, err := undo.Prefix(t.Context(), b.host.Store("kv"), opts)
			require.NoError(t, err)
			require.Equal(t, origin, result.Origin)
			b.requireBack(b.host.DB("kv"))
		})
	}
}

func TestARestoreOfAClusterTakesNoIDBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBilling(t, "kv")
		opts := kv.RestoreArchiveOptions{Dir: t.TempDir(), Time: b.point, Rehearsal: true}
		_, err := kv.RestoreArchive(t.Context(), archive.New(b.storage, archive.Options{}), opts)
		require.NoError(t, err)
		restored, err := kv.OpenReadOnly(t.Context(), opts.Dir, kv.ReadOnlyOptions{})
		require.NoError(t, err)
		defer restored.Close()
		for name, want := range map[string]string{
			"invoices": "501", "shop/dropped": "3", "late": "1", "tickets": "2", "cursor": "1",
		} {
			item, err := restored.Get(t.Context(), []byte(name+"/last-id"))
			require.NoError(t, err, name)
			require.Equal(t, want, string(item.Value), name)
		}
	})
}

func TestARestoreOfAGroupTakesNoIDBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBilling(t, "acme")
		for range 2 { // The second restore also has to know the IDs of the first one's store.
			require.NoError(t, b.host.DropGroup(t.Context(), "acme"))
			time.Sleep(10 * time.Second)
			_, err := b.host.RestoreGroup(t.Context(), kv.GroupRestore{Name: "acme", Time: b.point})
			require.NoError(t, err)
			b.requireBack(b.host.DB("acme"))
			time.Sleep(10 * time.Second)
		}
		_, err := b.host.RestoreGroup(t.Context(), kv.GroupRestore{Name: "copy", From: "acme", Time: b.point})
		require.NoError(t, err)
		b.requireBack(b.host.DB("copy"))
	})
}

// drawDuring draws IDs all the time while change runs, and requires that each is greater than the last.
func (b *billing) drawDuring(change func()) {
	var drawing sync.WaitGroup
	defer drawing.Wait()
	running, stop := context.WithCancel(b.t.Context())
	defer stop()
	drawing.Go(func() {
		for ; running.Err() == nil; time.Sleep(5 * time.Millisecond) {
			began := time.Now()
			id, err := table.NextID(b.t.Context(), b.host.DB("acme"), b.invoices)
			switch {
			case errors.Is(err, kv.ErrNoGroup): // The handle was bound to the replaced store.
			case err != nil, id <= b.last[b.invoices], time.Since(began) > 10*time.Second:
				b.t.Errorf("after ID %d and %v: %d, %v", b.last[b.invoices], time.Since(began), id, err)
				return
			default:
				b.last[b.invoices] = id
			}
		}
	})
	change()
}

func TestAReplacementRepeatsNoIDThatIsDrawnUpToItsSwap(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBilling(t, "acme")
		var back kv.GroupInfo
		var err error
		b.drawDuring(func() {
			back, err = b.host.RestoreGroup(t.Context(), kv.GroupRestore{Name: "acme", Time: b.point, Replace: true})
		})
		require.NoError(t, err)
		b.requireBack(b.host.DB("acme"))

		forward := kv.GroupRestore{Name: "acme", From: back.Restored.Replaced, Replace: true}
		b.drawDuring(func() { _, err = b.host.RestoreGroup(t.Context(), forward) })
		require.NoError(t, err)
		began := time.Now()
		b.draw(b.host.DB("acme"), b.invoices, b.dropped, b.late, b.tickets)
		require.Less(t, time.Since(began), 5*time.Second, "the replaced state's holds are gone")
	})
}

func TestAQuotaThatRefusesOneCounterLowersNoOther(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, ctx := newBilling(t, "acme"), t.Context()
		setQuota := func(keys uint64) {
			_, err := b.host.Store("acme").ChangeAccess(ctx, 0, access.SetQuota(access.Quota{MaxKeys: keys}))
			require.NoError(t, err)
			time.Sleep(time.Second)
		}
		setQuota(1)
		whileFull := time.Now()
		time.Sleep(time.Second)
		setQuota(1000)
		b.draw(b.host.DB("acme"), b.invoices, table.New[int16, string]("new")) // The full store has no room for its counter.

		_, err := b.host.RestoreGroup(ctx, kv.GroupRestore{Name: "acme", Time: whileFull, Replace: true})
		require.NoError(t, err)
		setQuota(1000)
		b.draw(b.host.DB("acme"), b.invoices)
	})
}

func TestASecondCopyContinuesTheCountersOfTheFirstUnderItsName(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBilling(t, "acme")
		for range 2 {
			_, err := b.host.RestoreGroup(t.Context(), kv.GroupRestore{Name: "copy", From: "acme", Time: b.point})
			require.NoError(t, err)
			b.requireBack(b.host.DB("copy"))
			time.Sleep(10 * time.Second)
			require.NoError(t, b.host.DropGroup(t.Context(), "copy"))
			time.Sleep(10 * time.Second)
		}
	})
}
