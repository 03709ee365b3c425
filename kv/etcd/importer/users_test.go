package importer

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/authpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/etcd"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// report collects what an import says.
type report struct {
	Users
	warnings string
}

func (r *report) options() Options {
	return Options{Users: func(u Users) { r.Users = u }, Warn: func(err error) { r.warnings += err.Error() + "\n" }}
}

func stateOf(t *testing.T, c *kvtest.Cluster) *access.State {
	state, err := c.Store(0).Access(t.Context())
	require.NoError(t, err)
	return state
}

func appAccounts(enabled bool) accounts {
	return accounts{
		enabled: enabled,
		users: []*authpb.User{
			{Name: []byte("alice"), Roles: []string{"admin", "bad\x1b"}},
			{Name: []byte(" spaced")},
			{Name: []byte("root"), Roles: []string{"root"}, Options: &authpb.UserAddOptions{NoPassword: true}},
		},
		roles: []*authpb.Role{{Name: []byte("root")}, {Name: []byte("bad\x1b")}, {
			Name: []byte("admin"), KeyPermission: []*authpb.Permission{
				{PermType: authpb.Permission_READ, Key: []byte("a"), RangeEnd: []byte("b")},
				{PermType: authpb.Permission_READ, Key: []byte("z"), RangeEnd: []byte("b")},
			},
		}},
	}
}

// writeSnapshot writes a file like etcd's. A change without a create revision is a delete.
func writeSnapshot(t *testing.T, a accounts, changes ...*mvccpb.KeyValue) string {
	path := filepath.Join(t.TempDir(), "snapshot.db")
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true})
	require.NoError(t, err)
	require.NoError(t, db.Update(func(tx *bbolt.Tx) error {
		for _, name := range []string{"key", "lease", "meta", "auth", "authUsers", "authRoles"} {
			_, err := tx.CreateBucket([]byte(name))
			require.NoError(t, err)
		}
		put := func(bucket string, key []byte, m proto.Message) {
			value, err := proto.Marshal(m)
			require.NoError(t, err)
			require.NoError(t, tx.Bucket([]byte(bucket)).Put(key, value))
		}
		for i, change := range changes {
			key := append(binary.BigEndian.AppendUint64(nil, uint64(i+2)), "_\x00\x00\x00\x00\x00\x00\x00\x00"...)
			if change.ModRevision = int64(i + 2); change.CreateRevision == 0 {
				key = append(key, 't')
			}
			put("key", key, change)
		}
		for _, u := range a.users {
			put("authUsers", u.Name, u)
		}
		for _, r := range a.roles {
			put("authRoles", r.Name, r)
		}
		return tx.Bucket([]byte("auth")).Put([]byte("authEnabled"), map[bool][]byte{true: {1}, false: {0}}[a.enabled])
	}))
	require.NoError(t, db.Close())
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	hash := sha256.Sum256(data)
	require.NoError(t, os.WriteFile(path, append(data, hash[:]...), 0o600))
	return path
}

func TestASnapshotOfAProtectedEtcdProtectsTheStore(t *testing.T) {
	changes := []*mvccpb.KeyValue{{Key: []byte("gone"), CreateRevision: 2}}
	for range 20 { // more than mappedBytes
		changes = append(changes, &mvccpb.KeyValue{Key: []byte("a"), CreateRevision: 3, Value: make([]byte, 1<<20)})
	}
	changes = append(changes, &mvccpb.KeyValue{Key: []byte("a"), CreateRevision: 3, Value: []byte("last")},
		&mvccpb.KeyValue{Key: []byte("gone")})
	path := writeSnapshot(t, appAccounts(true), changes...)
	synctest.Test(t, func(t *testing.T) {
		c, r := kvtest.New(t, 1), &report{}
		revision, err := FromSnapshot(t.Context(), path, c.Client(), r.options())
		require.NoError(t, err)
		require.EqualValues(t, 24, revision)
		_, err = c.Client().Get(t.Context(), []byte("a"))
		require.ErrorIs(t, err, client.ErrDenied)
		all, err := c.ClientWith(client.Options{Token: r.Token}).Range(t.Context(), kv.RangeOptions{})
		require.NoError(t, err)
		require.Len(t, all.Items, 1)
		require.Equal(t, "last", string(all.Items[0].Value))

		require.Equal(t, Users{Users: 2, Roles: 1, Token: r.Token}, r.Users)
		alice := stateOf(t, c).User("alice")
		require.True(t, alice.AllowsKey(access.Read, "kv", []byte("a")))
		require.False(t, alice.AllowsKey(access.Read, "kv", []byte("z")) || alice.Has(access.Read, "log") ||
			alice.Has(access.Admin, ""))
		for _, want := range []string{`bytes: "bad\x1b"`, `bytes: " spaced"`,
			`more than 100: "alice"`, "or a token: \"alice\"\n"} {
			require.Contains(t, r.warnings, want)
		}
	})
}

func TestAnImportDoesNotLockOutACallerThatCannotReceiveTheToken(t *testing.T) {
	path := writeSnapshot(t, appAccounts(true))
	synctest.Test(t, func(t *testing.T) {
		c, r := kvtest.New(t, 1), &report{}
		_, err := FromSnapshot(t.Context(), path, c.Client(), Options{Warn: r.options().Warn})
		require.NoError(t, err)
		require.False(t, stateOf(t, c).AuthEnabled())
		require.Contains(t, r.warnings, "every client can read and change the copy: the option Users is not set")
	})
}

func TestAnImportDoesNotOpenProtectedKeysUnnoticed(t *testing.T) {
	path := writeSnapshot(t, appAccounts(true))
	synctest.Test(t, func(t *testing.T) {
		store := kvtest.New(t, 1).Store(0)
		_, err := store.Put(t.Context(), []byte("old"), nil)
		require.NoError(t, err)
		_, err = FromSnapshot(t.Context(), path, store, Options{Overwrite: true})
		require.ErrorContains(t, err, "would be open to every client")
		_, err = store.Get(t.Context(), []byte("old"))
		require.NoError(t, err)
		// The second import protects the store for the third.
		for _, opts := range []Options{{Overwrite: true, SkipUsers: true}, new(report).options(), {}} {
			_, err = FromSnapshot(t.Context(), path, store, opts)
			require.NoError(t, err)
		}
	})
}

func TestWhatBecomesOfUsers(t *testing.T) {
	many := appAccounts(true)
	for i := range kvlimit.MaxAccessChanges + 1 {
		many.users = append(many.users, &authpb.User{Name: fmt.Append(nil, i)})
	}
	tooMany := appAccounts(true)
	for i := range kvlimit.MaxAccessRecords {
		tooMany.users = append(tooMany.users, &authpb.User{Name: fmt.Append(nil, i)})
	}
	own := []access.Change{
		access.SetRole(access.Role{Name: "root", Rules: []access.Rule{{Rights: access.Write}}}),
		access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}),
		access.SetToken(access.Token{Hash: access.HashToken("own"), User: "root"}),
	}
	for name, c := range map[string]struct {
		accounts       accounts
		before         []access.Change
		skip           bool
		enabled, token bool
		users          int
		warning        string
	}{
		"disabled": {accounts: appAccounts(false), users: 2, warning: "authentication is disabled, as it is in etcd"},
		"many":     {accounts: many, enabled: true, token: true, users: 1003, warning: "and 982 more"},
		"too many": {accounts: tooMany, enabled: true, token: true, users: 1, warning: "only root can log in"},
		"skipped":  {accounts: appAccounts(true), skip: true, warning: "every client can read and change the copy"},
		"into a store with users": {accounts: appAccounts(false), before: own, enabled: true, users: 2,
			warning: `the store has other roles with these names: "admin"`},
		"into a store that is disabled": {accounts: appAccounts(true), enabled: true, token: true, users: 2,
			before:  []access.Change{access.SetUser(access.User{Name: "root"}), access.DisableAuth()},
			warning: `keep their roles and passwords: "root"`},
	} {
		synctest.Test(t, func(t *testing.T) {
			cluster, r := kvtest.New(t, 1), &report{}
			if c.before != nil {
				_, err := cluster.Store(0).ChangeAccess(t.Context(), 0, c.before...)
				require.NoError(t, err)
			}
			store := cluster.ClientWith(client.Options{Token: "own"})
			content, opts := contentOf(t, 1), r.options()
			content.accounts, opts.SkipUsers = c.accounts, c.skip
			require.NoError(t, copyContent(t, content, store, opts), name)
			state := stateOf(t, cluster)
			require.Equal(t, c.enabled, state.AuthEnabled(), name)
			require.Equal(t, c.token, r.Token != "", name)
			require.Len(t, state.Users(), c.users, name)
			require.Contains(t, r.warnings, c.warning, name)
			if alice := state.User("alice"); alice != nil {
				require.False(t, alice.Has(access.Write, "kv"), name)
			}
		})
	}
}

func openWithPort(t *testing.T) *kvtest.Cluster {
	return kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
		opts.Groups[0].SegmentSize = 2 << 20
		opts.Frontends = append(opts.Frontends, etcd.Frontend(etcd.PortOptions{Address: "127.0.0.1:0"}))
	}})
}

// openSource starts a protected store whose etcd port stands in for an etcd.
func openSource(t *testing.T) (*kvtest.Cluster, func(user string) *Etcd) {
	c := openWithPort(t)
	changes := []access.Change{
		access.SetRole(access.Role{Name: "all", Rules: []access.Rule{{Rights: access.Read | access.Write | access.Lease}}}),
	}
	for user, role := range map[string]string{"root": access.AdminRole, "copier": "all"} {
		changes = append(changes, access.SetUser(access.User{Name: user, Roles: []string{role}}),
			access.SetToken(access.Token{Hash: access.HashToken("secret of " + user), User: user}))
	}
	_, err := c.Store(0).ChangeAccess(t.Context(), 0, changes...)
	require.NoError(t, err)
	return c, func(user string) *Etcd {
		e, err := Dial(DialOptions{Endpoints: []string{c.Host(0).Addr("etcd")}, User: user, Password: "secret of " + user})
		require.NoError(t, err)
		t.Cleanup(func() { _ = e.Close() })
		return e
	}
}

func TestARunningEtcdRevealsLessToOtherUsersThanRoot(t *testing.T) {
	source, dial := openSource(t)
	for i := range 80 { // The second page, of 64 keys, is too large.
		_, err := source.Store(0).Put(t.Context(), fmt.Appendf(nil, "%02d", i), make([]byte, min(i/8, 1)*270_000))
		require.NoError(t, err)
	}
	c, r := openWithPort(t), &report{}
	_, err := FromEtcd(t.Context(), dial("copier"), c.Store(0), r.options())
	require.NoError(t, err)
	require.True(t, stateOf(t, c).AuthEnabled())
	require.Contains(t, r.warnings, "only for root")
	all, err := c.ClientWith(client.Options{Token: r.Token}).Range(t.Context(), kv.RangeOptions{KeysOnly: true})
	require.NoError(t, err)
	require.Len(t, all.Items, 80)
}

func TestFollowProtectsTheStoreAndCopiesTheUsersWhenItEnds(t *testing.T) {
	source, dial := openSource(t)
	c, r := openWithPort(t), &report{}
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var last kv.Revision
	opts := r.options()
	opts.Reached = func(revision int64) {
		if last == 0 {
			_, denied := c.Client().Get(ctx, []byte("k"))
			assert.ErrorIs(t, denied, client.ErrDenied)
			assert.NotEmpty(t, r.Token)
			_, err := source.Store(0).ChangeAccess(ctx, 0, access.SetUser(access.User{Name: "late", Roles: []string{"all"}}))
			for i := 0; i < 50 && err == nil; i++ {
				last, err = source.Store(0).Put(ctx, []byte("k"), []byte(strings.Repeat("v", i)))
			}
			if err != nil {
				t.Error(err)
				interrupt()
			}
		}
		if revision > int64(last) {
			interrupt()
		}
	}
	_, err := Follow(ctx, dial("root"), c.Client(), opts)
	require.Equal(t, context.Canceled, err)
	require.Equal(t, 3, r.Users.Users)
	require.NotEmpty(t, r.Token)
	require.Len(t, stateOf(t, c).Tokens(), 2, "root's token and password")
	require.True(t, stateOf(t, c).User("late").AllowsKey(access.Write, "kv", []byte("k")))
	item, err := c.Store(0).Get(t.Context(), []byte("k"))
	require.NoError(t, err)
	require.EqualValues(t, 50, item.Version)
	require.Contains(t, r.warnings, `or a token: "copier", "late"`)

	copied, err := Dial(DialOptions{Endpoints: []string{c.Host(0).Addr("etcd")}, User: "root", Password: "secret of root"})
	require.NoError(t, err)
	defer copied.Close()
	_, err = copied.latestRevision(t.Context())
	require.NoError(t, err, "root keeps its password")
}

func TestAFailedImportLeavesTheStoreProtected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 1)
		_, err := c.Store(0).ChangeAccess(t.Context(), 0, access.SetQuota(access.Quota{MaxKeys: 1}))
		require.NoError(t, err)
		content := contentOf(t, 3, &mvccpb.KeyValue{Key: []byte("a"), CreateRevision: 2, ModRevision: 2},
			&mvccpb.KeyValue{Key: []byte("b"), CreateRevision: 3, ModRevision: 3})
		content.accounts = appAccounts(true)
		var r report
		importing := c.Client()
		require.ErrorIs(t, copyContent(t, content, importing, r.options()), client.ErrQuota)
		_, err = importing.Get(t.Context(), []byte("a"))
		require.ErrorIs(t, err, client.ErrDenied)
		require.Len(t, stateOf(t, c).Tokens(), 1)
		_, err = c.ClientWith(client.Options{Token: r.Token}).Get(t.Context(), []byte("a"))
		require.NoError(t, err)
	})
}

func TestImportedLeasesHaveNoOwner(t *testing.T) {
	c, _ := openSource(t)
	content := contentOf(t, 1)
	content.leases[7] = time.Hour
	var r report
	require.NoError(t, copyContent(t, content, c.ClientWith(client.Options{Token: "secret of root"}), r.options()))
	lease, err := c.Store(0).LeaseStatus(t.Context(), 7)
	require.NoError(t, err)
	require.Empty(t, lease.Owner)
	require.Empty(t, r.warnings)
}

func TestAnImportThatCannotProtectItsCopyWritesNoKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			other := kv.StoreGroup(3, "other")
			other.SegmentSize = opts.Groups[0].SegmentSize
			opts.Groups = append(opts.Groups, other)
		}})
		var r report
		run := func(to Store) error {
			content := contentOf(t, 2, &mvccpb.KeyValue{Key: []byte("a"), CreateRevision: 2, ModRevision: 2})
			content.accounts = appAccounts(true)
			opts := r.options()
			opts.Overwrite = true
			return copyContent(t, content, to, opts)
		}
		embedded := c.Host(0).Store("other")
		for _, to := range []Store{embedded, c.ClientWith(client.Options{Group: "other"}), struct{ Store }{embedded}} {
			require.ErrorContains(t, run(to), "would be open to every client")
			_, err := embedded.Get(t.Context(), []byte("a"))
			require.ErrorIs(t, err, kv.ErrNotFound)
		}
		require.NoError(t, run(c.Store(0)))
		require.NoError(t, run(c.ClientWith(client.Options{Group: "other", Token: r.Token})))
		require.NoError(t, run(embedded))
	})
}
