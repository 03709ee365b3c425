package service

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

const (
	// saltTimeout bounds the write with which a login salts a password.
	saltTimeout = time.Second
	// saltPause is how long logins leave passwords as they are after such a write has failed.
	saltPause = 10 * time.Second
)

// addSalt replaces the record of a correct password that has no random salt, and returns the key that is valid
// afterwards. state is the one in which key was found. If the store takes no writes, the user logs in with key.
//
// It fails with kv.ErrAccessChanged if state is outdated, so that it never restores a revoked password.
func (s *Service) addSalt(
	ctx context.Context, g Group, state *access.State, a attempt, key rights.PasswordKey,
) (rights.PasswordKey, error) {
	// One at a time: after an upgrade, all clients of a user log in at once, and one hash is enough.
	queue, _ := s.hasher.join(gateRule{gateID{client: "salting"}, 1, math.MaxInt})
	defer s.hasher.leave(queue)
	if err := queue.pass(ctx, 1); err != nil {
		return key, err
	}
	if kvmachine.AccessOf(g.Replica).Version != state.Version {
		return key, kv.ErrAccessChanged
	}
	if time.Since(s.saltFailedAt) < saltPause {
		return key, nil
	}
	old, _ := state.Token(key.Hash())
	record, salted, err := s.hashWithSalt(ctx, a.user, a.password)
	if err != nil {
		return key, err
	}
	record.Expires = old.Expires
	write, cancel := context.WithTimeout(ctx, saltTimeout)
	defer cancel()
	_, err = g.Store.ChangeAccess(write, state.Version, access.RemoveToken(old.Hash), access.SetToken(record))
	switch {
	case err == nil:
		s.hasher.remember(salted, s.hasher.cacheKey(a))
		return salted, nil
	case errors.Is(err, kv.ErrAccessChanged):
		return key, kv.ErrAccessChanged
	}
	s.saltFailedAt = time.Now()
	return key, nil
}
