package archives_test

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

var charges = stream.New[string]("charges")

// billing is a service whose store "acme" had one unfinished job at the time then.
type billing struct {
	*kvtest.Cluster
	t       *testing.T
	storage archive.Storage
	then    time.Time

	mu      sync.Mutex
	charged []charge
}

type charge struct{ store, key string }

func newBilling(t *testing.T, replicas int) *billing {
	b := &billing{t: t, storage: archive.Dir(t.TempDir())}
	b.Cluster = kvtest.NewWith(t, 3, kvtest.Options{Voters: 3, Configure: func(_ int, o *kv.HostOptions) {
		o.Archive.Storage = b.storage
	}})
	_, err := b.Host(0).CreateGroup(t.Context(), kv.NewGroup{Name: "acme", Replicas: replicas})
	require.NoError(t, err)
	require.NoError(t, kv.Update(t.Context(), b.Host(0).DB("acme"), func(tx *kv.Tx) error {
		charges.Append(tx, "invoice 17")
		return nil
	}))
	time.Sleep(time.Second)
	b.then = time.Now()
	time.Sleep(time.Second)
	for i := range 3 {
		b.work(b.Host(i))
	}
	b.expect("acme")
	return b
}

// work runs the workers of each of a host's stores.
func (b *billing) work(h *kv.Host) {
	var running sync.WaitGroup
	b.t.Cleanup(running.Wait)
	opts := stream.WorkOptions{Logger: slog.New(slog.DiscardHandler)}
	running.Go(func() {
		_ = h.EachStore(b.t.Context(), func(ctx context.Context, name string, db kv.DB) error {
			return charges.Work(ctx, db, "billing", opts, func(_ context.Context, job stream.Job[string]) error {
				b.mu.Lock()
				defer b.mu.Unlock()
				b.charged = append(b.charged, charge{name, job.IdempotencyKey()})
				return nil
			})
		})
	})
}

// expect lets virtual time pass, and checks which stores have run the job so far.
func (b *billing) expect(stores ...string) []charge {
	b.t.Helper()
	time.Sleep(20 * time.Second)
	b.mu.Lock()
	defer b.mu.Unlock()
	var found []string
	for _, c := range b.charged {
		found = append(found, c.store)
	}
	require.Equal(b.t, stores, found)
	return slices.Clone(b.charged)
}

func (b *billing) restore(h *kv.Host, r kv.GroupRestore) {
	b.t.Helper()
	_, err := h.RestoreGroup(b.t.Context(), r)
	require.NoError(b.t, err)
}

func (b *billing) resume(db kv.DB) {
	b.t.Helper()
	wasPaused, err := stream.ResumeAll(b.t.Context(), db)
	require.NoError(b.t, err)
	require.True(b.t, wasPaused)
}

func TestACopyRunsItsJobsOnlyOnRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBilling(t, 3)
		b.restore(b.Host(0), kv.GroupRestore{Name: "copy", From: "acme", Time: b.then})
		b.expect("acme")
		b.restore(b.Host(1), kv.GroupRestore{Name: "renamed", From: "copy", Resume: true})
		b.expect("acme", "renamed")
		b.resume(b.Host(2).DB("copy"))
		b.expect("acme", "renamed", "copy")
		b.restore(b.Host(0), kv.GroupRestore{Name: "renamed", From: "acme", Time: b.then, Replace: true})
		b.expect("acme", "renamed", "copy")
	})
}

func TestAStoresOwnRestoreRunsAJobAgainWithTheSameKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBilling(t, 3)
		b.restore(b.Host(0), kv.GroupRestore{Name: "acme", Time: b.then, Replace: true})
		charged := b.expect("acme", "acme")
		require.Equal(t, charged[0], charged[1])
	})
}

func TestACopyOfAStoreWithAFullQuotaIsPaused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBilling(t, 3)
		_, err := b.Host(0).Store("acme").ChangeAccess(t.Context(), 0, access.SetQuota(access.Quota{MaxKeys: 1}))
		require.NoError(t, err)
		time.Sleep(time.Second)
		b.restore(b.Host(0), kv.GroupRestore{Name: "copy", From: "acme", Time: time.Now()})
		b.resume(b.Host(0).DB("copy"))
		for _, name := range []string{"acme", "copy"} {
			_, err = b.Host(0).DB(name).Put(t.Context(), []byte("@consumers/%paused"), nil)
			require.ErrorIs(t, err, kv.ErrQuota, "a user's put is not exempt")
		}
	})
}

func TestAReplacementKeepsRightsAndEndsLocksAndWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, ctx := newBilling(t, 3), t.Context()
		role := access.Role{Name: "tenant", Rules: []access.Rule{{Group: "acme", Rights: access.Read}}}
		_, err := b.Store(b.Leader()).ChangeAccess(ctx, 0, access.SetRole(role))
		require.NoError(t, err)
		var users sync.WaitGroup
		defer users.Wait()
		for _, db := range []kv.DB{b.Host(0).DB("acme"), b.Client().DB("acme")} {
			session, err := coord.NewSession(ctx, db, coord.SessionOptions{})
			require.NoError(t, err)
			users.Go(func() { // One holds the lock, and the other waits for it.
				defer session.Close(ctx)
				m := coord.NewMutex(session, "lock")
				_, err := m.Lock(ctx)
				if err == nil {
					err = m.AwaitLoss(ctx)
				}
				assert.ErrorIs(t, err, kv.ErrNoGroup)
			})
			users.Go(func() {
				opts := stream.WorkOptions{Logger: slog.New(slog.DiscardHandler)}
				err := stream.New[string]("mail").Work(ctx, db, "mailer", opts,
					func(context.Context, stream.Job[string]) error { return nil })
				assert.ErrorIs(t, err, kv.ErrNoGroup)
			})
		}
		time.Sleep(time.Second)
		b.restore(b.Host(2), kv.GroupRestore{Name: "acme", Time: b.then, Replace: true})
		swapped := time.Now()
		users.Wait()
		require.Less(t, time.Since(swapped), 5*time.Second)
		b.expect("acme", "acme")
		state, err := b.Store(0).Access(ctx)
		require.NoError(t, err)
		kept, _ := state.Role("tenant")
		require.Len(t, kept.Rules, 1)
	})
}

func TestOnlyARecoveryThatIsARehearsalPausesItsStores(t *testing.T) {
	for _, rehearsal := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			opts := survivorOptions(t.TempDir(), kv.BTree)
			first := hosttest.OpenWith(t, opts)
			hosttest.Put(t, first, "a")
			require.NoError(t, first.Close())
			_, err := kv.Recover(t.Context(), kv.RecoverOptions{Dir: opts.Dir, Rehearsal: rehearsal})
			require.NoError(t, err)
			wasPaused, err := stream.ResumeAll(t.Context(), hosttest.OpenWith(t, opts))
			require.NoError(t, err)
			require.Equal(t, rehearsal, wasPaused)
		})
	}
}

func TestARehearsalRunsItsJobsOnlyOnRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBilling(t, 1)
		p := &placed{Cluster: b.Cluster, t: t, archive: archive.New(b.storage, archive.Options{})}
		trial := p.restoreWith(b.storage, kv.RestoreArchiveOptions{Time: b.then, Rehearsal: true})
		b.work(trial)
		b.expect("acme")
		b.resume(trial.DB("acme"))
		b.expect("acme", "acme")

		require.NoError(t, trial.DropGroup(t.Context(), "acme"))
		b.restore(trial, kv.GroupRestore{Name: "acme", Time: b.then})
		b.expect("acme", "acme")
		b.resume(trial.DB("acme"))
	})
}
