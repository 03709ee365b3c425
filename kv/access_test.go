package kv

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestAccessOfAStore(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	dir := t.TempDir()
	for _, version := range []uint64{1, 2} {
		s, err := Open(Options{Dir: dir, Engine: Pebble})
		require.NoError(t, err)
		state, err := s.Access(ctx)
		require.NoError(t, err)
		require.Equal(t, version-1, state.Version, "it is there after a restart")
		found, err := s.ChangeAccess(ctx, version-1, administrator, access.SetQuota(access.Quota{Prefix: []byte("a"), MaxKeys: 1}))
		require.NoError(t, err)
		require.Equal(t, version, found)
		_, err = s.ChangeAccess(ctx, version+1, administrator)
		require.ErrorIs(t, err, ErrAccessChanged)
		_, err = s.Put(ctx, []byte("a"), nil)
		require.NoError(t, err)
		_, err = s.Put(ctx, []byte("ab"), nil)
		require.ErrorIs(t, err, ErrQuota)
		require.ErrorContains(t, err, `at most 1 keys below "a"`)
		require.NoError(t, s.Close())
	}
}

// TestMisleadingRulesAreRefused: keys don't bound an administrator, and a backup with such a rule
// could not be restored.
func TestMisleadingRulesAreRefused(t *testing.T) {
	t.Parallel()
	s, err := Open(Options{Dir: t.TempDir()})
	require.NoError(t, err)
	defer s.Close()
	for _, rule := range []access.Rule{
		{Rights: access.Admin, From: []byte("a"), To: []byte("b")},
		{Rights: access.Lease, From: []byte("a")},
		{Rights: access.Read, Group: "kv", From: []byte("b"), To: []byte("a")},
	} {
		_, err := s.ChangeAccess(t.Context(), 0, access.SetRole(access.Role{Name: "r", Rules: []access.Rule{rule}}))
		require.ErrorAs(t, err, new(*model.InvalidError), "%v", rule)
	}
}

var administrator = access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}})
