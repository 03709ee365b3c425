package service

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

const (
	// LoginLifetime is how long a login token is valid. Use at the etcd port extends it.
	LoginLifetime = time.Hour
	// markTimeout bounds each write with which a login marks a password of an older version.
	markTimeout = time.Second
)

// Login is the call of OpLogin. It returns a token for a user's password, or for one of its tokens
// in place of the password. It fails with rpc.CodeDenied if the name or the password is wrong, and
// with rpc.CodeBusy if too many logins are waiting. REQUIRES: g is the store with the users.
func (s *Service) Login(ctx context.Context, r *Request, g Group, name, password string) (token string, err error) {
	if len(name) > access.MaxNameBytes || len(password) > rights.MaxPasswordBytes {
		return "", rights.Denied("a login failed: expected a name of at most %d bytes and a password of at most %d",
			access.MaxNameBytes, rights.MaxPasswordBytes)
	}
	state := kvmachine.AccessOf(g.Replica)
	if password != "" {
		if user, _ := rights.Identify(state, rpc.Credentials{}.WithToken(password), time.Now()); user != nil && user.Name == name {
			return password, nil
		}
	}
	recordOf := func(key rights.PasswordKey) (access.Token, bool) {
		record, found := state.Token(key.Hash())
		return record, found && record.User == name && !record.Expired(time.Now())
	}
	a := attempt{address: r.Address, password: password, salts: [][]byte{nil},
		correct: func(key rights.PasswordKey) bool { _, correct := recordOf(key); return correct }}
	// An unknown name takes the time of a hash too. It is not logged, as it may be a password.
	problem := "there is no such user"
	if user := state.User(name); user != nil {
		a.user, a.salts, problem = name, saltsOf(user), fmt.Sprintf("wrong password for the user %s", name)
	}
	key, correct, err := s.hasher.check(ctx, a)
	switch {
	case err != nil:
		return "", err
	case !correct:
		return "", rights.Denied("a login failed: %s", problem)
	}
	record, _ := recordOf(key)
	if err := markPassword(ctx, g, state, record); err != nil {
		return "", err
	}
	if g.Replica.Format() < kvmachine.FormatOwners {
		return key.Token(), nil // the only kind that older nodes accept
	}
	return key.LoginToken(name, time.Now().Add(LoginLifetime)), nil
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

// markPassword records that a token which an older version has stored is a password, so that
// listings hide its hash. Clients that hold the token can go on
// using it. state is the one in which t was found.
//
// If another change comes first, it tries again with the new state. It fails if that change has
// revoked the token, or as awaitRepeat does. If the store takes no writes it returns nil, so that
// the user can still log in; the next login tries again.
func markPassword(ctx context.Context, g Group, state *access.State, t access.Token) error {
	for repeats := 1; !t.IsPassword(); repeats++ {
		password := access.Password(t.User, t.Hash, t.Salt)
		password.Expires = t.Expires
		write, cancel := context.WithTimeout(ctx, markTimeout)
		_, err := g.Store.ChangeAccess(write, state.Version, access.SetToken(password))
		cancel()
		if !errors.Is(err, kv.ErrAccessChanged) {
			return nil
		}
		if err := awaitRepeat(ctx, repeats); err != nil {
			return err
		}
		state = kvmachine.AccessOf(g.Replica)
		now, found := state.Token(t.Hash)
		if !found || now.User != t.User {
			return rights.Denied("a login failed: the password of the user %s has been revoked", t.User)
		}
		t = now
	}
	return nil
}

// HashPassword returns the record for a user's new password. It has a random salt unless older nodes
// may be in the cluster. Call it only for a caller who may change passwords.
func (s *Service) HashPassword(ctx context.Context, user, password string) (access.Token, error) {
	if password == "" || len(password) > rights.MaxPasswordBytes {
		return access.Token{}, rpc.BadRequest("password", "expected 1 to %d bytes, found %d",
			rights.MaxPasswordBytes, len(password))
	}
	record := access.Token{User: user}
	if s.Users().Replica.Format() >= kvmachine.FormatOwners {
		_, _ = rand.Read(record.Salt[:]) // never fails
	}
	key, err := s.hasher.hash(ctx, password, rights.SaltOf(record))
	return access.Password(user, key.Hash(), record.Salt), err
}
