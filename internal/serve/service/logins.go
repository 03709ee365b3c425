package service

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

const (
	// LoginLifetime is how long a login token is valid. Use at the etcd port extends it.
	LoginLifetime = time.Hour
)

// Login is the call of OpLogin. It returns a token for a user's password, or for one of its tokens
// in place of the password. It fails with rpc.CodeDenied if the name or the password is wrong, and
// with rpc.CodeBusy if too many logins are waiting. REQUIRES: g is the store with the users.
func (s *Service) Login(ctx context.Context, r *Request, g Group, name, password string) (token string, err error) {
	if len(name) > kvlimit.MaxAccessNameBytes || len(password) > rights.MaxPasswordBytes {
		return "", rights.Denied("a login failed: expected a name of at most %d bytes and a password of at most %d",
			kvlimit.MaxAccessNameBytes, rights.MaxPasswordBytes)
	}
	state := kvmachine.AccessOf(g.Replica)
	if password != "" {
		if user, _ := rights.Identify(state, rpc.Credentials{}.WithToken(password), time.Now()); user != nil && user.Name == name {
			return password, nil
		}
	}
	for repeats := 1; ; repeats++ {
		key, err := s.checkPassword(ctx, r.Address, g, name, password)
		if err == nil {
			return key.LoginToken(name, time.Now().Add(LoginLifetime)), nil
		}
		if !errors.Is(err, kv.ErrAccessChanged) {
			return "", err
		}
		if err := awaitRepeat(ctx, repeats); err != nil {
			return "", err
		}
	}
}

// checkPassword returns the key of a correct password, which it salts if necessary. After kv.ErrAccessChanged, the
// password has to be checked again.
func (s *Service) checkPassword(
	ctx context.Context, address string, g Group, name, password string,
) (rights.PasswordKey, error) {
	state := kvmachine.AccessOf(g.Replica)
	recordOf := func(key rights.PasswordKey) (access.Token, bool) {
		record, found := state.Token(key.Hash())
		return record, found && record.User == name && !kvop.Expired(record, time.Now())
	}
	a := attempt{address: address, password: password, salts: [][]byte{rights.SaltOf(access.Token{})},
		correct: func(key rights.PasswordKey) bool { _, correct := recordOf(key); return correct }}
	// An unknown name takes the time of a hash too. It is not logged, as it may be a password.
	// That hash has a real salt, since an empty one panics in strict FIPS mode.
	problem := "there is no such user"
	if user := state.User(name); user != nil {
		a.user, a.salts, problem = name, saltsOf(user), fmt.Sprintf("wrong password for the user %s", name)
	}
	key, correct, err := s.hasher.check(ctx, a)
	switch {
	case err != nil:
		return rights.PasswordKey{}, err
	case !correct:
		return rights.PasswordKey{}, rights.Denied("a login failed: %s", problem)
	}
	if record, _ := recordOf(key); record.Salt == [len(record.Salt)]byte{} {
		return s.addSalt(ctx, g, state, a, key)
	}
	return key, nil
}

// saltsOf returns the salts of a user's passwords. There are several only if an older version restored
// a backup over the user. Without any, one of its tokens may be a password that an older version stored.
func saltsOf(user *access.Subject) (salts [][]byte) {
	for _, t := range user.Tokens {
		if t.IsPassword() {
			salts = append(salts, rights.SaltOf(t))
		}
	}
	if salts == nil {
		salts = append(salts, rights.SaltOf(access.Token{User: user.Name}))
	}
	return salts
}

// HashPassword returns the record for a user's new password. Call it only for a caller who may change passwords.
func (s *Service) HashPassword(ctx context.Context, user, password string) (access.Token, error) {
	if password == "" || len(password) > rights.MaxPasswordBytes {
		return access.Token{}, rpc.BadRequest("password", "expected 1 to %d bytes, found %d",
			rights.MaxPasswordBytes, len(password))
	}
	record, _, err := s.hashWithSalt(ctx, user, password)
	return record, err
}

// hashWithSalt returns the record and the key of a password with a new random salt.
func (s *Service) hashWithSalt(ctx context.Context, user, password string) (access.Token, rights.PasswordKey, error) {
	record := access.Token{User: user}
	_, _ = rand.Read(record.Salt[:]) // never fails
	key, err := s.hasher.hash(ctx, password, rights.SaltOf(record))
	return access.Password(user, key.Hash(), record.Salt), key, err
}
