package clients

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/etcd/importer"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// importTest is an etcd and an empty store, with a client of each.
type importTest struct {
	*testing.T
	ctx      context.Context
	from, to *clientv3.Client
	store    *kv.Store
}

func newImportTest(t *testing.T) *importTest {
	t.Parallel()
	store, address := open(t)
	return &importTest{T: t, ctx: testContext(t), from: dial(t, original(t)), to: dial(t, address), store: store}
}

func (t *importTest) ok(_ any, err error) {
	t.Helper()
	require.NoError(t, err)
}

// write applies ops to etcd, and returns its new revision.
func (t *importTest) write(ops ...clientv3.Op) int64 {
	r, err := t.from.Txn(t.ctx).Then(ops...).Commit()
	require.NoError(t, err)
	return r.Header.Revision
}

func (t *importTest) writeMany(n int) {
	for i := 0; i < n; i += 128 {
		var ops []clientv3.Op
		for k := range 128 {
			ops = append(ops, clientv3.OpPut(fmt.Sprint("many/", i+k), "v"))
		}
		t.write(ops...)
	}
}

func (t *importTest) grant(c *clientv3.Client, seconds int64) clientv3.LeaseID {
	r, err := c.Grant(t.ctx, seconds)
	require.NoError(t, err)
	return r.ID
}

// fill writes keys whose orders by name, creation and change differ, and returns the last revision.
func (t *importTest) fill() int64 {
	t.grant(t.from, 500) // without keys
	lease := clientv3.WithLease(t.grant(t.from, 600))
	t.writeMany(1100)
	t.write(clientv3.OpPut("lock/z", "holds", lease))
	t.write(clientv3.OpPut("lock/a", "waits", lease))
	t.ok(t.from.Compact(t.ctx, t.write(clientv3.OpDelete("many/1"), clientv3.OpDelete("many/2"))))
	t.write(clientv3.OpPut("lock/z", "still holds", lease), clientv3.OpPut("many/2", "again"))
	t.write(clientv3.OpPut("\x00", ""), clientv3.OpPut("\xff", "\x00\xff"))
	return t.write(clientv3.OpDelete("many/3"))
}

func (t *importTest) source(opts importer.DialOptions) *importer.Etcd {
	if opts.Endpoints == nil {
		opts.Endpoints = t.from.Endpoints()
	}
	e, err := importer.Dial(opts)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, e.Close()) })
	return e
}

func (t *importTest) snapshot(c *clientv3.Client) []byte {
	r, err := c.SnapshotWithVersion(t.ctx)
	require.NoError(t, err)
	defer r.Snapshot.Close()
	data, err := io.ReadAll(r.Snapshot)
	require.NoError(t, err)
	return data
}

func (t *importTest) importFile(data []byte) (int64, error) {
	path := filepath.Join(t.TempDir(), "snapshot.db")
	require.NoError(t, os.WriteFile(path, data, 0o400))
	return importer.FromSnapshot(t.ctx, path, t.store, importer.Options{Overwrite: true, Users: func(importer.Users) {}})
}

// state lists leases and keys, with each revision replaced by its rank.
func (t *importTest) state(c *clientv3.Client) (lines []string) {
	all, err := c.Get(t.ctx, "", clientv3.WithPrefix())
	require.NoError(t, err)
	var revisions []int64
	for _, item := range all.Kvs {
		revisions = append(revisions, item.CreateRevision, item.ModRevision)
	}
	slices.Sort(revisions)
	for _, item := range all.Kvs {
		lines = append(lines, fmt.Sprintf("%q=%q lease %x create %d mod %d", item.Key, item.Value, item.Lease,
			slices.Index(revisions, item.CreateRevision), slices.Index(revisions, item.ModRevision)))
	}
	leases, err := c.Leases(t.ctx)
	require.NoError(t, err)
	for _, lease := range leases.Leases {
		r, err := c.TimeToLive(t.ctx, lease.ID)
		require.NoError(t, err)
		lines = append(lines, fmt.Sprintf("lease %x ttl %d", r.ID, r.GrantedTTL))
	}
	slices.Sort(lines)
	return lines
}

// following is a running importer.Follow.
type following struct {
	t       *importTest
	cancel  context.CancelFunc
	reached chan int64
	ended   chan error
}

// follow returns when the copy is written.
func (t *importTest) follow(from *importer.Etcd, to importer.Store) *following {
	ctx, cancel := context.WithCancel(t.ctx)
	f := &following{t: t, cancel: cancel, reached: make(chan int64, 1000), ended: make(chan error, 1)}
	go func() {
		defer close(f.ended)
		_, err := importer.Follow(ctx, from, to, importer.Options{
			Reached: func(r int64) { f.reached <- r }, Users: func(importer.Users) {},
		})
		f.ended <- err
	}()
	t.Cleanup(func() { cancel(); <-f.ended })
	f.await(1)
	return f
}

func (f *following) await(revision int64) {
	for r := int64(0); r < revision; {
		select {
		case r = <-f.reached:
		case err := <-f.ended:
			f.t.Fatal(err)
		}
	}
}

// finish ends the import and compares the store with the etcd.
func (f *following) finish() {
	f.stop()
	require.Equal(f.t, f.t.state(f.t.from), f.t.state(f.t.to))
}

func (f *following) stop() {
	f.await(f.t.write(clientv3.OpPut("last", "")))
	f.cancel()
	require.ErrorIs(f.t, <-f.ended, context.Canceled)
}

// relay returns the address of a proxy to etcd, which works until stop is called.
func (t *importTest) relay() (address string, stop func()) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for in, err := l.Accept(); err == nil; in, err = l.Accept() {
			context.AfterFunc(ctx, func() { in.Close() })
			if out, err := net.Dial("tcp", t.from.Endpoints()[0]); err == nil {
				running.Go(func() { io.Copy(out, in); out.Close() })
				running.Go(func() { io.Copy(in, out) })
			}
		}
	})
	stop = func() { l.Close(); cancel(); running.Wait() }
	t.Cleanup(stop)
	return l.Addr().String(), stop
}

func TestImportKeepsKeysLeasesAndOrder(tt *testing.T) {
	t := newImportTest(tt)
	last, from := t.fill(), t.source(importer.DialOptions{})
	t.ok(t.to.Put(t.ctx, "lock/a", "was here first"))
	t.ok(t.to.Put(t.ctx, "other", ""))
	_, err := importer.FromEtcd(t.ctx, from, t.store, importer.Options{})
	require.ErrorIs(t, err, importer.ErrNotEmpty)
	for range 2 {
		revision, err := importer.FromEtcd(t.ctx, from, t.store, importer.Options{Overwrite: true})
		require.NoError(t, err)
		require.Equal(t, last, revision)
		require.Equal(t, t.state(t.from), t.state(t.to))
	}
}

func TestImportSnapshot(tt *testing.T) {
	t := newImportTest(tt)
	t.ok(t.importFile(t.snapshot(t.from))) // of an empty etcd
	last := t.fill()
	revision, err := t.importFile(t.snapshot(t.from))
	require.NoError(t, err)
	require.Equal(t, last, revision)
	require.Equal(t, t.state(t.from), t.state(t.to))
}

func TestImportRefusesBeforeItWrites(tt *testing.T) {
	t := newImportTest(tt)
	t.fill()
	t.ok(t.to.Put(t.ctx, "stays", ""))
	before, good := t.state(t.to), t.snapshot(t.from)
	database := good[:len(good)-sha256.Size]
	hashed := func(data []byte) []byte {
		sum := sha256.Sum256(data)
		return slices.Concat(data, sum[:])
	}
	t.write(clientv3.OpPut(strings.Repeat("z", kvlimit.MaxKeyBytes+1), ""))
	for name, c := range map[string]struct {
		file []byte
		want error
	}{
		"empty":            {nil, importer.ErrNotSnapshot},
		"of LedgerKV":      {t.snapshot(t.to), importer.ErrNotSnapshot},
		"another database": {hashed(bytes.ReplaceAll(database, []byte("lease"), []byte("least"))), importer.ErrNotSnapshot},
		"without a hash":   {database, importer.ErrDamaged},
		"changed":          {bytes.ReplaceAll(good, []byte("waits"), []byte("wants")), importer.ErrDamaged},
		"saved damaged":    {hashed(database[:4*os.Getpagesize()]), importer.ErrDamaged},
		"long key":         {t.snapshot(t.from), model.ErrTooLarge},
	} {
		_, err := t.importFile(c.file)
		require.ErrorIs(t, err, c.want, name)
		t.Log(err)
	}
	for from, want := range map[*clientv3.Client]error{t.from: model.ErrTooLarge, t.to: importer.ErrSameStore} {
		source := t.source(importer.DialOptions{Endpoints: from.Endpoints()})
		_, err := importer.FromEtcd(t.ctx, source, t.store, importer.Options{Overwrite: true})
		require.ErrorIs(t, err, want)
	}
	require.Equal(t, before, t.state(t.to))
}

func TestImportFollowsLargeAndNestedChanges(tt *testing.T) {
	t := newImportTest(tt)
	t.fill()
	f := t.follow(t.source(importer.DialOptions{}), t.store)
	t.grant(t.from, 700)
	t.write(clientv3.OpPut("leased", "", clientv3.WithLease(t.grant(t.from, 800))))
	t.writeMany(kvlimit.MaxOps + 1)
	t.write(clientv3.OpDelete("many/", clientv3.WithPrefix()))
	t.write(clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpPut("twice", "")}, nil),
		clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpDelete("twice")}, nil))
	f.finish()
}

func TestImportKeepsLeasesAlive(tt *testing.T) {
	t := newImportTest(tt)
	const ttl = 10
	live, revoked := t.grant(t.from, ttl), t.grant(t.from, 600)
	t.ok(t.from.KeepAlive(t.ctx, live))
	t.write(clientv3.OpPut("live", "", clientv3.WithLease(live)), clientv3.OpPut("revoked", "", clientv3.WithLease(revoked)))
	f := t.follow(t.source(importer.DialOptions{}), t.store)
	t.ok(t.from.Revoke(t.ctx, revoked))
	later := t.grant(t.to, ttl)
	require.Eventually(t, func() bool {
		r, err := t.to.TimeToLive(t.ctx, later)
		return err == nil && r.TTL == -1
	}, patience, 100*time.Millisecond, "a later lease that nobody renews expires")
	f.finish()
}

func TestImportReportsALostLease(tt *testing.T) {
	t := newImportTest(tt)
	lease := t.grant(t.from, 600)
	t.write(clientv3.OpPut("key", "", clientv3.WithLease(lease)))
	f := t.follow(t.source(importer.DialOptions{}), t.store)
	t.ok(t.to.Revoke(t.ctx, lease))
	f.cancel()
	require.ErrorIs(t, <-f.ended, model.ErrLeaseNotFound)
}

// uncertainStore loses the answer to every other write, as a leader does that dies.
type uncertainStore struct {
	*kv.Store
	writes atomic.Int64
}

func (s *uncertainStore) lose(err error) error {
	if s.writes.Add(1)%2 == 1 {
		return kv.ErrUncertain
	}
	return err
}

func (s *uncertainStore) Txn(ctx context.Context, txn model.Txn) (model.TxnResult, error) {
	result, err := s.Store.Txn(ctx, txn)
	return result, s.lose(err)
}

func (s *uncertainStore) GrantID(ctx context.Context, id model.LeaseID, ttl time.Duration) error {
	return s.lose(s.Store.GrantID(ctx, id, ttl))
}

func TestImportSurvivesFailuresOnBothSides(tt *testing.T) {
	t := newImportTest(tt)
	t.fill()
	first, stop := t.relay()
	from := t.source(importer.DialOptions{Endpoints: []string{first, t.from.Endpoints()[0]}})
	f := t.follow(from, &uncertainStore{Store: t.store})
	f.await(t.write(clientv3.OpPut("counter", "1")))
	stop()
	t.write(clientv3.OpPut("counter", "2"))
	f.finish()
	counter, err := t.store.Get(t.ctx, []byte("counter"))
	require.NoError(t, err)
	require.EqualValues(t, 2, counter.Version, "each change is written once")
}

func TestImportWithAPassword(tt *testing.T) {
	t := newImportTest(tt)
	t.fill()
	t.ok(t.from.UserAdd(t.ctx, "root", "secret"))
	t.ok(t.from.UserGrantRole(t.ctx, "root", "root"))
	t.ok(t.from.RoleAdd(t.ctx, "locks"))
	t.ok(t.from.RoleGrantPermission(t.ctx, "locks", "lock/", "lock0", clientv3.PermissionType(clientv3.PermRead)))
	t.ok(t.from.UserAdd(t.ctx, "alice", "hers"))
	t.ok(t.from.UserGrantRole(t.ctx, "alice", "locks"))
	t.ok(t.from.AuthEnable(t.ctx))
	root, err := clientv3.New(clientv3.Config{Endpoints: t.from.Endpoints(), Username: "root", Password: "secret"})
	require.NoError(t, err)
	defer root.Close()
	t.from = root
	_, err = importer.FromEtcd(t.ctx, t.source(importer.DialOptions{User: "root", Password: "wrong"}), t.store, importer.Options{})
	require.ErrorContains(t, err, "authentication failed")
	f := t.follow(t.source(importer.DialOptions{User: "root", Password: "secret"}), t.store)
	t.ok(root.UserChangePassword(t.ctx, "root", "secret")) // which ends the user's tokens
	f.stop()
	t.requireProtectedCopy()
	t.ok(t.importFile(t.snapshot(root)))
	t.requireProtectedCopy()
}

// requireProtectedCopy checks the imported users, removes them, and compares the store with the etcd.
func (t *importTest) requireProtectedCopy() {
	state, err := t.store.Access(t.ctx)
	require.NoError(t, err)
	require.True(t, state.AuthEnabled())
	alice, group := state.User("alice"), t.store.Group().Name()
	require.True(t, alice.AllowsKey(access.Read, group, []byte("lock/a")))
	require.False(t, alice.AllowsKey(access.Read, group, []byte("last")))
	t.ok(t.store.ChangeAccess(t.ctx, 0, access.RemoveUser("root"), access.RemoveUser("alice"), access.RemoveRole("locks"),
		access.DisableAuth()))
	require.Equal(t, t.state(t.from), t.state(t.to))
}
