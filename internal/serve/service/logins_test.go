package service

import (
	"bytes"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/store/errcode"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// unsaltedUser is a store whose user root has the password "secret" without a random salt.
type unsaltedUser struct {
	*Service
	t   *testing.T
	g   Group
	old access.Token
}

func newUnsaltedUser(t *testing.T, old access.Token) *unsaltedUser {
	store, err := kv.Open(kv.Options{Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, store.Close()) })
	old.Hash = fastKey("secret", rights.SaltOf(old)).Hash()
	u := &unsaltedUser{Service: &Service{hasher: newHasher()}, t: t, old: old}
	u.g = Group{Replica: bridge.Group(store.Group()), Store: store}
	u.hasher.derive = fastKey
	u.change(access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}), access.SetToken(old))
	return u
}

func (u *unsaltedUser) change(changes ...access.Change) {
	_, err := u.g.Store.ChangeAccess(u.t.Context(), 0, changes...)
	require.NoError(u.t, err)
}

func (u *unsaltedUser) login(password string) (string, error) {
	return u.Login(u.t.Context(), new(Request), u.g, "root", password)
}

func (u *unsaltedUser) records() []access.Token {
	return kvmachine.AccessOf(u.g.Replica).User("root").Tokens
}

// duringSalting makes a change after a login has checked the password, and before it writes.
func (u *unsaltedUser) duringSalting(change access.Change) {
	var once sync.Once
	u.hasher.derive = func(password string, salt []byte) rights.PasswordKey {
		if !bytes.Equal(salt, rights.SaltOf(u.old)) {
			once.Do(func() { u.change(change) })
		}
		return fastKey(password, salt)
	}
}

func TestAPasswordIsSaltedAtItsNextUse(t *testing.T) {
	t.Parallel()
	expires := time.Now().Add(time.Hour).Truncate(time.Second)
	for _, old := range []access.Token{
		access.Password("root", access.TokenHash{}, [16]byte{}),
		{User: "root", Created: time.Now(), Expires: expires}, // not marked as a password
	} {
		u := newUnsaltedUser(t, old)
		_, err := u.login("wrong")
		require.Equal(t, rpc.CodeDenied, errcode.Of(err))
		require.Equal(t, u.old.Hash, u.records()[0].Hash)

		var logins sync.WaitGroup
		tokens, errs := make([]string, 20), make([]error, 20)
		for i := range tokens {
			logins.Go(func() { tokens[i], errs[i] = u.login("secret") })
		}
		logins.Wait()
		require.NoError(t, errors.Join(errs...))
		for _, token := range tokens {
			_, problem := rights.Identify(kvmachine.AccessOf(u.g.Replica), rpc.Credentials{}.WithToken(token), time.Now())
			require.Empty(t, problem, "no concurrent login gets a token of the old record")
		}
		require.Len(t, u.records(), 1)
		record := u.records()[0]
		require.True(t, record.IsPassword())
		require.NotZero(t, record.Salt)
		require.True(t, record.Expires.Equal(old.Expires))
		require.Equal(t, fastKey("secret", record.Salt[:]).Hash(), record.Hash)
	}
}

func TestSaltingAPasswordAfterAnotherAccessChange(t *testing.T) {
	t.Parallel()
	old := access.Password("root", access.TokenHash{}, [16]byte{})
	u := newUnsaltedUser(t, old)
	u.duringSalting(access.SetUser(access.User{Name: "alice"}))
	_, err := u.login("secret")
	require.NoError(t, err)
	require.NotZero(t, u.records()[0].Salt)

	u = newUnsaltedUser(t, old)
	u.duringSalting(access.RemoveToken(u.old.Hash))
	_, err = u.login("secret")
	require.Equal(t, rpc.CodeDenied, errcode.Of(err))
	require.Empty(t, u.records(), "a revoked password stays revoked")
}

func TestALoginExpiresEvenIfItsPasswordCannotBeSalted(t *testing.T) {
	t.Parallel()
	store, err := kv.Open(kv.Options{Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	old := access.Token{User: "root", Created: time.Now()}
	old.Hash = fastKey("secret", rights.SaltOf(old)).Hash()
	_, err = store.ChangeAccess(t.Context(), 0,
		access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}), access.SetToken(old))
	require.NoError(t, err)
	g := Group{Replica: bridge.Group(store.Group()), Store: store}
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

// With a shorter salt, hashing panics in strict FIPS mode.
func TestALoginOfAnUnknownUserHashesWithAWholeSalt(t *testing.T) {
	t.Parallel()
	u := newUnsaltedUser(t, access.Token{User: "root"})
	var used []byte
	u.hasher.derive = func(password string, salt []byte) rights.PasswordKey {
		used = salt
		return fastKey(password, salt)
	}
	_, err := u.Login(t.Context(), new(Request), u.g, "nobody", "secret")
	require.Equal(t, rpc.CodeDenied, errcode.Of(err))
	require.GreaterOrEqual(t, len(used), 16)
}
