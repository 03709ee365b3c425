package service

import (
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/store/errcode"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

func TestMarkingAPasswordAfterAnotherAccessChange(t *testing.T) {
	t.Parallel()
	store, err := kv.Open(kv.Options{Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	defer store.Close()
	g := Group{Replica: store.Group(), Store: store}
	change := func(changes ...access.Change) *access.State {
		_, err := store.ChangeAccess(t.Context(), 0, changes...)
		require.NoError(t, err)
		return kvmachine.AccessOf(g.Replica)
	}
	old := access.Token{Hash: access.HashToken("old"), User: "root", Created: time.Now()}
	root := access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}})

	seen := change(root, access.SetToken(old))
	change(access.SetUser(access.User{Name: "alice"}))
	require.NoError(t, markPassword(t.Context(), g, seen, old))
	record, _ := kvmachine.AccessOf(g.Replica).Token(old.Hash)
	require.True(t, record.IsPassword())

	seen = change(access.SetToken(old))
	change(access.RemoveToken(old.Hash))
	err = markPassword(t.Context(), g, seen, old)
	require.Equal(t, rpc.CodeDenied, errcode.Of(err))
	_, found := kvmachine.AccessOf(g.Replica).Token(old.Hash)
	require.False(t, found, "a revoked password stays revoked")
}

func TestALoginExpiresEvenIfItsPasswordCannotBeMarked(t *testing.T) {
	t.Parallel()
	store, err := kv.Open(kv.Options{Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	old := access.Token{User: "root", Created: time.Now()}
	old.Hash = fastKey("secret", rights.SaltOf(old)).Hash()
	require.NoError(t, store.RaiseFormat(t.Context(), kvmachine.FormatOwners))
	_, err = store.ChangeAccess(t.Context(), 0,
		access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}), access.SetToken(old))
	require.NoError(t, err)
	g := Group{Replica: store.Group(), Store: store}
	state := kvmachine.AccessOf(g.Replica)
	s := &Service{hasher: newHasher()}
	s.hasher.derive = func(password string, salt []byte) rights.PasswordKey {
		require.NoError(t, store.Close()) // so that the write fails
		return fastKey(password, salt)
	}
	token, err := s.Login(t.Context(), new(Request), g, "root", "secret")
	require.NoError(t, err)
	who := rpc.Credentials{}.WithToken(token)
	_, problem := rights.Identify(state, who, time.Now())
	require.Empty(t, problem)
	_, problem = rights.Identify(state, who, time.Now().Add(2*LoginLifetime))
	require.Contains(t, problem, "expired")
}
