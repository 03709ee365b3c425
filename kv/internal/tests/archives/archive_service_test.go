package archives_test

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// archivingCluster reads the options at each start of a node.
func archivingCluster(
	t *testing.T, nodes int, archiving *kv.ArchiveOptions, changes ...func(*kv.HostOptions),
) *kvtest.Cluster {
	return kvtest.NewWith(t, nodes, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
		opts.Archive = *archiving
		opts.Node.ElectionTimeout = 1500 * time.Millisecond // Slow timers make the waiting cheap.
		opts.Node.HeartbeatInterval = 500 * time.Millisecond
		opts.Node.TickInterval = 250 * time.Millisecond
		for _, change := range changes {
			change(opts)
		}
	}})
}

// meteredBucket counts requests, and can deny deletes.
type meteredBucket struct {
	archive.Storage
	backups, puts, deletes, reads atomic.Int64
	denies                        atomic.Bool
}

func (b *meteredBucket) Get(ctx context.Context, name string) ([]byte, error) {
	b.reads.Add(1)
	time.Sleep(150 * time.Millisecond) // Leases are renewed during a backup.
	return b.Storage.Get(ctx, name)
}

func (b *meteredBucket) List(ctx context.Context, dir string) ([]string, error) {
	b.reads.Add(1)
	return b.Storage.List(ctx, dir)
}

func (b *meteredBucket) Put(ctx context.Context, name string, data []byte) error {
	b.puts.Add(1)
	if strings.HasPrefix(name, "manifests/") {
		b.backups.Add(1)
	}
	return b.Storage.Put(ctx, name, data)
}

func (b *meteredBucket) Delete(ctx context.Context, name string) error {
	b.deletes.Add(1)
	if b.denies.Load() {
		return errors.New("AccessDenied")
	}
	return b.Storage.Delete(ctx, name)
}

func TestDeniedDeletesAreBoundedAndReported(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		bucket := &meteredBucket{Storage: archive.Dir(t.TempDir())}
		bucket.denies.Store(true)
		c := archivingCluster(t, 1, &kv.ArchiveOptions{Storage: bucket, Interval: time.Second})
		for range 10 {
			hosttest.Put(t, c.Store(0), "k")
			time.Sleep(2 * time.Second)
		}
		require.LessOrEqual(t, bucket.deletes.Load(), 2*bucket.backups.Load())
		require.Contains(t, hosttest.StatusWarnings(t, c), "AccessDenied")

		bucket.denies.Store(false)
		hosttest.Put(t, c.Store(0), "k")
		time.Sleep(3 * time.Second)
		require.Empty(t, hosttest.StatusWarnings(t, c))
		names, err := bucket.List(t.Context(), "manifests")
		require.NoError(t, err)
		require.Len(t, names, 1)
	})
}

func TestLeaseRenewalsAloneCauseNoBackups(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		bucket := &meteredBucket{Storage: archive.Dir(t.TempDir())}
		c := archivingCluster(t, 3, &kv.ArchiveOptions{Storage: bucket})
		ctx, cancel := context.WithCancel(t.Context())
		var service sync.WaitGroup
		defer service.Wait()
		defer cancel()
		service.Go(func() {
			_ = stream.Consume(ctx, c.Store(1), "orders", "billing", func(*kv.Tx, stream.Message) error { return nil })
		})
		service.Go(func() {
			_ = coord.WhileLeader(ctx, c.Store(2), "cron", func(ctx context.Context, _ coord.Token) { <-ctx.Done() })
		})
		service.Go(func() {
			handle := func(context.Context, stream.Job[int]) error { return nil }
			_ = stream.New[int]("jobs").Work(ctx, c.Store(0), "mail", stream.WorkOptions{}, handle)
		})
		backupsIn := func(d time.Duration) int64 {
			bucket.backups.Store(0)
			bucket.reads.Store(0)
			time.Sleep(d)
			return bucket.backups.Load()
		}
		require.Positive(t, backupsIn(75*time.Second)) // An unused write session is revoked after a minute.
		require.Zero(t, backupsIn(time.Minute))
		const questions = 12 // The leader reads the question every five seconds.
		require.LessOrEqual(t, bucket.reads.Load(), int64(15+questions))
		require.Empty(t, hosttest.StatusWarnings(t, c))

		minutes := tier.Pick(6, 60)
		bucket.puts.Store(0)
		bucket.deletes.Store(0)
		backupsIn(time.Duration(minutes) * time.Minute)
		requests := bucket.reads.Load() + bucket.puts.Load() + bucket.deletes.Load()
		t.Logf("%d requests in %d idle minutes", requests, minutes)
		require.LessOrEqual(t, requests, int64((5+questions)*minutes))
		require.Empty(t, hosttest.StatusWarnings(t, c))

		_, err := c.Store(0).Grant(ctx, 10*time.Second)
		require.NoError(t, err)
		require.Positive(t, backupsIn(8*time.Second), "a grant is a change, although it takes no revision")
		require.Positive(t, backupsIn(10*time.Second), "and so is an expiry")
	})
}

func TestKeysThatCannotRestoreAreReportedAtStartup(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		opts := kv.ArchiveOptions{Storage: archive.Dir(t.TempDir()), RestoreIfEmpty: true}
		c := archivingCluster(t, 1, &opts)
		restartWith := func(id, encryptKey, decryptKey string) string {
			opts.KeyID = id
			opts.Encrypt = func(plain []byte) ([]byte, error) { return append([]byte(encryptKey), plain...), nil }
			opts.Decrypt = func(stored []byte) ([]byte, error) {
				if plain, ok := bytes.CutPrefix(stored, []byte(decryptKey)); ok {
					return plain, nil
				}
				return nil, errors.New("wrong key")
			}
			c.Restart(0)
			hosttest.Put(t, c.Store(0), "k")
			time.Sleep(11 * time.Second)
			return hosttest.StatusWarnings(t, c)
		}
		require.Contains(t, restartWith("1", "a", "b"), "does not reverse Archive.Encrypt: wrong key")
		require.Empty(t, restartWith("1", "a", "a"))
		require.Contains(t, restartWith("1", "b", "b"), "change KeyID too")
		require.Empty(t, restartWith("2", "b", "b"))
	})
}

// slowSnapshots makes a snapshot take as long to load as that of a large store.
type slowSnapshots struct{ fs.FS }

func (s slowSnapshots) Open(name string) (fs.File, error) {
	if strings.Contains(name, "image") {
		time.Sleep(2 * time.Second)
	}
	return s.FS.Open(name)
}

func TestAServiceStartsOnEveryReplicaAfterAnAutomaticRestore(t *testing.T) {
	t.Parallel()
	orders := table.New[int, string]("orders")
	for name, wait := range map[string]func(context.Context, *kv.Store) error{
		"WaitJoined": func(ctx context.Context, s *kv.Store) error { return s.Host().WaitJoined(ctx) },
		"Prepare":    func(ctx context.Context, s *kv.Store) error { return table.Prepare(ctx, s, orders) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
				defer cancel()
				var opts kv.ArchiveOptions
				c := kvtest.NewWith(t, 3, kvtest.Options{Configure: func(_ int, host *kv.HostOptions) {
					host.Archive = opts
					if opts.RestoreIfEmpty {
						host.Node.FS = slowSnapshots{host.Node.FS}
					}
				}})
				_, err := c.Store(0).Stream("events").Append(ctx, []byte("placed"))
				require.NoError(t, err)
				require.NoError(t, orders.On(c.Store(0)).Put(ctx, 1, "placed"))
				opts = kv.ArchiveOptions{Storage: archive.Dir(t.TempDir()), RestoreIfEmpty: true}
				_, err = c.Host(0).Backup(ctx, archive.New(opts.Storage, archive.Options{}), archive.BackupOptions{})
				require.NoError(t, err)
				for i := range 3 {
					c.Wipe(i)
				}
				var replicas sync.WaitGroup
				for i := range 3 {
					c.Restart(i)
					s := c.Store(i)
					replicas.Go(func() {
						assert.NoError(t, wait(ctx, s))
						_, err := orders.On(s).Get(ctx, 1)
						assert.NoError(t, err, "node %d", i)
					})
				}
				replicas.Wait()
			})
		})
	}
}

func TestAJoiningSeedIsReportedByTheAddressThatItAdvertises(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		storage := archive.Dir(t.TempDir())
		joins := false
		c := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			opts.Archive = kv.ArchiveOptions{Storage: storage, RestoreIfEmpty: true}
			opts.Node.Seeds = []string{opts.Node.Peers[0].Address}
			opts.Node.Join = joins
		}})
		hosttest.Put(t, c.Store(0), "k")
		require.Empty(t, hosttest.StatusWarnings(t, c))
		joins = true
		c.Restart(0)
		time.Sleep(time.Second)
		require.Contains(t, hosttest.StatusWarnings(t, c), "this one is set to join or replace")
	})
}
