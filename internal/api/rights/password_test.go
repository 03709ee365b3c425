package rights

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

func TestLoginTokens(t *testing.T) {
	key, now := PasswordKey{1, 2, 3}, time.Unix(2e9, 0)
	password := access.Password("ann", key.Hash(), [16]byte{1})
	state, err := kvop.LoadAccess(1, []access.Change{access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}),
		access.SetUser(access.User{Name: "ann"}), access.SetToken(password),
		access.SetToken(access.Password("root", PasswordKey{4}.Hash(), [16]byte{2}))})
	require.NoError(t, err)
	valid := func(state *access.State, who rpc.Credentials, at time.Time) bool {
		user, problem := Identify(state, who, at)
		require.Equal(t, user == nil, problem != "")
		return user != nil
	}
	who := rpc.Credentials{}.WithToken(key.LoginToken("ann", now.Add(time.Hour)))
	require.True(t, valid(state, who, now.Add(time.Hour-time.Second)))
	require.False(t, valid(state, who, now.Add(time.Hour)))
	require.Zero(t, testing.AllocsPerRun(10, func() { Identify(state, who, now) }))

	for name, alter := range map[string]func(*rpc.Login){
		"a later expiry":  func(l *rpc.Login) { l.Expires++ },
		"another user":    func(l *rpc.Login) { l.User = "root" },
		"an unknown user": func(l *rpc.Login) { l.User = "bob" },
		"the stored hash": func(l *rpc.Login) { l.Proof = mask(password.Hash, password.Hash, l.Expires) },
	} {
		login := *who.Login
		alter(&login)
		require.False(t, valid(state, rpc.Credentials{}.WithToken(login.Token()), now), name)
	}

	who.Login.Pinned = true
	require.True(t, valid(state, who, now.Add(48*time.Hour)))
	for _, changes := range [][]access.Change{
		{access.RemoveUser("ann")},
		{access.RemoveToken(password.Hash), access.SetToken(access.Password("ann", PasswordKey{5}.Hash(), [16]byte{3}))},
	} {
		next, _, err := state.Apply(changes)
		require.NoError(t, err)
		require.False(t, valid(next, who, now), "%v", changes)
	}
}
