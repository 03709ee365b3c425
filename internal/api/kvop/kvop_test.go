package kvop_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

var key = []byte("k")

func TestConstantsAreThoseThatThePublicPackagesSet(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		built    model.Compare
		target   model.Target
		operator model.Operator
	}{
		{model.Version(key).Equals(1), kvop.TargetVersion, kvop.Equal},
		{model.CreateRevision(key).NotEquals(1), kvop.TargetCreate, kvop.NotEqual},
		{model.ModRevision(key).Less(1), kvop.TargetMod, kvop.Less},
		{model.Value(key).Greater(key), kvop.TargetValue, kvop.Greater},
		{model.KeyLease(key).Equals(1), kvop.TargetLease, kvop.Equal},
		{model.Count(key, nil).Equals(1), kvop.TargetCount, kvop.Equal},
		{model.NextOffset("s").Equals(1), kvop.TargetNextOffset, kvop.Equal},
		{model.StreamGeneration("s").Equals(1), kvop.TargetGeneration, kvop.Equal},
	} {
		require.Equal(t, c.target, c.built.Target)
		require.Equal(t, c.operator, c.built.Operator)
	}
	require.Equal(t, "seen", kvop.TargetSeen.String())

	for kind, level := range map[model.LevelKind]model.ReadLevel{
		kvop.LevelLinearizable: model.Linearizable, kvop.LevelLocal: model.Local, kvop.LevelLease: model.Lease,
		kvop.LevelAtLeastIndex: model.AtLeastIndex(1), kvop.LevelAtLeastRevision: model.AtLeastRevision(1),
		kvop.LevelMaxStaleness: model.MaxStaleness(time.Second),
	} {
		require.Equal(t, kind, level.Kind)
	}
	for kind, change := range map[access.Kind]access.Change{
		kvop.AccessUser: access.RemoveUser("u"), kvop.AccessRole: access.RemoveRole("r"),
		kvop.AccessToken: access.RemoveToken(access.TokenHash{}), kvop.AccessQuota: access.RemoveQuota(key),
		kvop.AccessUserQuota: access.RemoveUserQuota("u"), kvop.AccessAuthDisabled: access.DisableAuth(),
	} {
		require.Equal(t, kind, change.Kind)
	}
}

func TestCompareHolds(t *testing.T) {
	item := model.Item{Key: key, Value: []byte("m"), CreateRevision: 3, ModRevision: 7, Version: 5}
	for _, c := range []struct {
		name    string
		compare model.Compare
		item    bool // whether it holds of the item
		missing bool // whether it holds of a missing key
	}{
		{"version = its own", model.Version(key).Equals(5), true, false},
		{"version = 0", model.Version(key).Equals(0), false, true},
		{"version != its own", model.Version(key).NotEquals(5), false, true},
		{"version < one more", model.Version(key).Less(6), true, true},
		{"version < its own", model.Version(key).Less(5), false, true},
		{"version > 0", model.Version(key).Greater(0), true, false},
		{"version > its own", model.Version(key).Greater(5), false, false},
		{"create = its own", model.CreateRevision(key).Equals(3), true, false},
		{"create = 0", model.CreateRevision(key).Equals(0), false, true},
		{"create != the mod", model.CreateRevision(key).NotEquals(7), true, true},
		{"create < the mod", model.CreateRevision(key).Less(7), true, true},
		{"create > the mod", model.CreateRevision(key).Greater(7), false, false},
		{"mod = its own", model.ModRevision(key).Equals(7), true, false},
		{"mod = 0", model.ModRevision(key).Equals(0), false, true},
		{"mod != its own", model.ModRevision(key).NotEquals(7), false, true},
		{"mod < its own", model.ModRevision(key).Less(7), false, true},
		{"mod > the create", model.ModRevision(key).Greater(3), true, false},
		{"value = its own", model.Value(key).Equals([]byte("m")), true, false},
		{"value = a longer one", model.Value(key).Equals([]byte("ma")), false, false},
		{"value = nothing", model.Value(key).Equals(nil), false, false},
		{"value != another", model.Value(key).NotEquals([]byte("n")), true, false},
		{"value < a later one", model.Value(key).Less([]byte("n")), true, false},
		{"value < its own", model.Value(key).Less([]byte("m")), false, false},
		{"value > an earlier one", model.Value(key).Greater([]byte("l")), true, false},
		{"value > its own", model.Value(key).Greater([]byte("m")), false, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			require.NoError(t, c.compare.Validate())
			require.Equal(t, c.item, kvop.Holds(c.compare, item, true))
			require.Equal(t, c.missing, kvop.Holds(c.compare, model.Item{}, false))
			require.Equal(t, c.missing, kvop.Holds(c.compare, item, false), "what it was before does not matter")
		})
	}
}
