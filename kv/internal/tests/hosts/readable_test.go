package hosts_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// readOldKey reads the key that writeOldKey has written.
func readOldKey(t *testing.T, db kv.DB, level kv.ReadLevel, wait time.Duration) error {
	ctx, cancel := context.WithTimeout(t.Context(), wait)
	defer cancel()
	found, err := db.GetWith(ctx, []byte("old"), kv.GetOptions{Level: level})
	if err == nil && string(found.Item.Value) != "last" {
		return fmt.Errorf("read an overwritten value of %d bytes", len(found.Item.Value))
	}
	return err
}

// writeOldKey writes more history than one append carries.
func writeOldKey(t *testing.T, db kv.DB) {
	for range 12 {
		_, err := db.Put(t.Context(), []byte("old"), make([]byte, 100<<10))
		require.NoError(t, err)
	}
	_, err := db.Put(t.Context(), []byte("old"), []byte("last"))
	require.NoError(t, err)
	time.Sleep(10 * time.Second)
}

func requireReadable(t *testing.T, h *kv.Host, want bool) {
	t.Helper()
	page := httptest.NewRecorder()
	h.Handler().ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/readyz?exclude=linearizable_read", nil))
	require.Equal(t, want, page.Code == http.StatusOK, page.Body.String())
	require.Equal(t, want, h.Readable() == nil)
}

func withAndWithoutVoters(t *testing.T, test func(t *testing.T, voters int)) {
	for _, voters := range []int{0, 3} {
		t.Run(fmt.Sprint("voters=", voters), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, voters) })
		})
	}
}

func TestANewReplicaWaitsForItsData(t *testing.T) {
	withAndWithoutVoters(t, func(t *testing.T, voters int) {
		c := kvtest.NewWith(t, 3, kvtest.Options{Voters: voters})
		writeOldKey(t, c.Store(0))
		c.Crash(0)
		c.Wipe(2)
		for range 2 {
			c.Restart(2)
			for _, level := range []kv.ReadLevel{kv.Local, kv.AtLeastRevision(1), kv.MaxStaleness(time.Hour)} {
				err := readOldKey(t, c.Store(2), level, 5*time.Second)
				require.ErrorIs(t, err, kv.ErrNotReady, level)
				require.ErrorIs(t, err, context.DeadlineExceeded, level)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			err := kv.Update(ctx, c.Store(2), func(tx *kv.Tx) error {
				_, err := tx.Get([]byte("old"))
				return err
			})
			cancel()
			require.ErrorIs(t, err, kv.ErrNotReady)
			requireReadable(t, c.Host(2), false)
		}
		c.Restart(0)
		require.NoError(t, readOldKey(t, c.Store(2), kv.Local, time.Minute))
		require.NoError(t, c.Host(2).WaitJoined(t.Context()))
		requireReadable(t, c.Host(2), true)
	})
}

func TestLocalReadsWaitForAnAutomaticRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		storage := archive.Dir(t.TempDir())
		c := kvtest.NewWith(t, 3, kvtest.Options{Voters: 3, Configure: func(_ int, o *kv.HostOptions) {
			o.Archive = kv.ArchiveOptions{Storage: storage, RestoreIfEmpty: true}
		}})
		writeOldKey(t, c.Store(0))
		for i := range 3 {
			c.Wipe(i)
		}
		results := make(chan error, 3)
		for i := range 3 {
			c.Restart(i)
			go func() { results <- readOldKey(t, c.Store(i), kv.Local, 10*time.Minute) }()
		}
		for range 3 {
			require.NoError(t, <-results)
		}
	})
}

func TestTheLastReplicaStaysReadableUntilItCrashes(t *testing.T) {
	withAndWithoutVoters(t, func(t *testing.T, voters int) {
		c := kvtest.NewWith(t, 3, kvtest.Options{Voters: voters})
		at, err := c.Log(0).Append(t.Context(), []byte("entry"))
		require.NoError(t, err)
		writeOldKey(t, c.Store(0))
		require.NoError(t, c.Host(1).Drain(t.Context()))
		requireReadable(t, c.Host(1), false)
		c.Host(1).Undrain()
		c.Crash(0)
		c.Crash(2)
		for range 3 {
			time.Sleep(10 * time.Second)
			require.Error(t, c.Host(1).Ready())
			requireReadable(t, c.Host(1), true)
			require.NoError(t, readOldKey(t, c.Store(1), kv.Local, time.Second))
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			record, err := c.Log(1).Get(ctx, at.Index)
			cancel()
			require.NoError(t, err)
			require.Equal(t, "entry", string(record.Body))
			stopped := c.Host(1)
			c.Restart(1)
			requireReadable(t, stopped, false)
		}
		c.Crash(1)
		c.Restart(1)
		requireReadable(t, c.Host(1), false)
		err = readOldKey(t, c.Store(1), kv.Local, time.Minute)
		require.ErrorIs(t, err, kv.ErrNotReady)
		require.NotErrorIs(t, err, context.DeadlineExceeded)
	})
}

func TestAStoreThatArrivesLeavesItsNodeReadable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 4, kvtest.Options{Voters: 3})
		_, err := c.Host(0).CreateGroup(t.Context(), kv.NewGroup{Name: "placed", Nodes: []string{"n1", "n2", "n3"}})
		require.NoError(t, err)
		writeOldKey(t, c.Host(0).Store("placed"))
		stopped := make(chan struct{})
		go func() {
			defer close(stopped)
			c.StopReplicas(1)
		}()
		defer func() { <-stopped }()
		for c.Host(3).Store("placed") == nil {
			time.Sleep(time.Millisecond)
		}
		store := c.Host(3).Store("placed")
		require.ErrorIs(t, readOldKey(t, store, kv.Local, 0), kv.ErrNotReady)
		requireReadable(t, c.Host(3), true)
		require.NoError(t, readOldKey(t, store, kv.Local, time.Minute))
	})
}

func TestARemovedNodeAnswersButIsNotReadable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 3, kvtest.Options{Configure: func(_ int, o *kv.HostOptions) { o.Groups = o.Groups[:1] }})
		writeOldKey(t, c.Store(0))
		require.NoError(t, c.Host(0).ChangeMembers(t.Context(), []kv.MemberChange{{Kind: kv.RemoveMember, ID: c.ID(2)}}))
		time.Sleep(10 * time.Second)
		requireReadable(t, c.Host(2), false)
		require.NoError(t, readOldKey(t, c.Store(2), kv.Local, time.Second))
	})
}
