package store_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

func openForAliasing(t *testing.T, engine kv.EngineKind) *kv.Store {
	s, err := kv.Open(kv.Options{Dir: t.TempDir(), Engine: engine, Logger: hosttest.Quiet})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

func TestCallersOwnKeysAndValues(t *testing.T) {
	t.Parallel()
	for _, engine := range []kv.EngineKind{kv.BTree, kv.Pebble} {
		ctx, s := hosttest.Context(t), openForAliasing(t, engine)
		key, value := b("k"), b("v")
		written, err := s.Txn(ctx, kv.Do(kv.Put(key, value), kv.Get(key)))
		require.NoError(t, err)
		got, err := s.Get(ctx, key)
		require.NoError(t, err)
		read, err := s.Txn(ctx, kv.Do(kv.Get(key), kv.Range(kv.RangeOptions{})))
		require.NoError(t, err)
		keys, err := s.Range(ctx, kv.RangeOptions{KeysOnly: true})
		require.NoError(t, err)
		for _, item := range []kv.Item{
			{Key: key, Value: value}, written.Results[1].Item, got, read.Results[0].Item,
			read.Results[1].Range.Items[0], keys.Items[0],
		} {
			clear(item.Key)
			clear(item.Value)
		}
		got, err = s.Get(ctx, b("k"))
		require.NoError(t, err)
		require.Equal(t, "k=v", string(got.Key)+"="+string(got.Value), engine)
	}
}

func TestMissingLeasesAreNotTheCallersList(t *testing.T) {
	t.Parallel()
	ids := []kv.LeaseID{7}
	missing, err := openForAliasing(t, kv.BTree).KeepAliveAll(hosttest.Context(t), ids...)
	require.NoError(t, err)
	ids[0] = 8
	require.Equal(t, []kv.LeaseID{7}, missing)
}

func TestCallersOwnTheAccessStateThatTheyRead(t *testing.T) {
	t.Parallel()
	ctx, s := hosttest.Context(t), openForAliasing(t, kv.BTree)
	version, err := s.ChangeAccess(ctx, 0,
		access.SetRole(access.Role{Name: "r", Rules: []access.Rule{{Rights: access.Read, From: b("a"), To: b("b")}}}),
		access.SetUser(access.User{Name: "ann", Roles: []string{access.AdminRole, "r"}}),
		access.SetQuota(access.Quota{Prefix: b("q"), MaxKeys: 1}))
	require.NoError(t, err)
	state, err := s.Access(ctx)
	require.NoError(t, err)
	want := state.Records()

	state.Users()[0].Roles[0] = "changed"
	state.Roles()[1].Rules[0].From[0] = '!'
	role, _ := state.Role("r")
	role.Rules[0].Rights, role.Rules[0].To[0] = access.Admin, 'z'
	require.Equal(t, want, state.Records())

	state.Version, state.User("ann").Roles[1], state.Quotas()[0].Prefix[0] = 99, "changed", '!'
	uses, err := s.QuotaUse(ctx)
	require.NoError(t, err)
	uses[0].Prefix[0] = '?'
	state, err = s.Access(ctx)
	require.NoError(t, err)
	require.Equal(t, want, state.Records())
	require.Equal(t, version, state.Version)
}
