package coord_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func isDone(s *coord.Session) bool {
	synctest.Wait()
	select {
	case <-s.Done():
		return true
	default:
		return false
	}
}

// requireLostAt checks that a session lasts until a time, and no longer.
func requireLostAt(t *testing.T, s *coord.Session, at time.Time) {
	t.Helper()
	time.Sleep(time.Until(at) - time.Millisecond)
	require.False(t, isDone(s))
	require.NoError(t, s.Err())
	time.Sleep(time.Millisecond)
	require.True(t, isDone(s))
	require.ErrorIs(t, s.Err(), coord.ErrLost)
}

// The store counts a TTL from when it gets a request, so the session must count from when it sent it.
func TestASessionCountsItsTTLFromTheRequest(t *testing.T) {
	const slow = 330 * time.Millisecond
	for name, c := range map[string]struct {
		grant    interceptor
		renewals []interceptor
		lost     time.Duration
	}{
		"slow grant":             {answerAfter(slow), []interceptor{refuse(errDown)}, ttl},
		"slow renewal":           {pass, []interceptor{answerAfter(slow), refuse(errDown)}, ttl/3 + ttl},
		"renewals hang":          {pass, []interceptor{refuse(errDown), hang}, ttl},
		"renewals are uncertain": {pass, []interceptor{loseAnswer}, ttl},
		"very slow grant":        {answerAfter(ttl * 2 / 3), []interceptor{pass, refuse(errDown)}, ttl*2/3 + ttl},
	} {
		t.Run(name, func(t *testing.T) {
			withStore(t, func(t *testing.T, f *fixture) {
				p := &proxy{Store: f.store}
				p.on("Grant", c.grant)
				p.on("KeepAlive", c.renewals...)
				began := time.Now()
				requireLostAt(t, f.sessionOn(p), began.Add(c.lost))
			})
		})
	}
}

func TestASessionSurvivesFailedRenewals(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		s, p := f.session()
		p.on("KeepAlive", hang, refuse(errDown), refuse(errUncertain), pass)
		time.Sleep(3 * ttl)
		require.NoError(t, s.Err())
		require.NoError(t, f.store.KeepAlive(f.ctx, s.ID()))
		require.LessOrEqual(t, p.count("KeepAlive"), 12)
	})
}

func TestALateRenewalDoesNotReviveASession(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		s, p := f.session()
		p.on("KeepAlive", answerAfter(ttl*5/6), pass)
		time.Sleep(ttl)
		require.ErrorIs(t, s.Err(), coord.ErrLost, "Err does not wait for the renewal")
		time.Sleep(ttl / 3)
		require.True(t, isDone(s))
		require.ErrorIs(t, s.Err(), coord.ErrLost)
		_, err := s.Put(f.ctx, []byte("k"), nil)
		require.ErrorIs(t, err, model.ErrSessionEnded)
		require.Zero(t, p.count("Write"))
	})
}

func TestASessionEndsWhenItsLeaseIsRevoked(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		s, _ := f.session()
		require.NoError(t, f.store.Revoke(f.ctx, s.ID()))
		time.Sleep(ttl / 3)
		require.True(t, isDone(s))
		require.ErrorIs(t, s.Err(), model.ErrLeaseNotFound)
	})
}

func TestCloseRevokesTheLeaseDespiteLostMessages(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		s, p := f.session()
		last := func(ctx context.Context, do func(context.Context) error) error {
			require.True(t, isDone(s), "the owner learns of the end before the keys are deleted")
			return do(ctx)
		}
		p.on("Revoke", refuse(errUncertain), loseAnswer, last)
		require.NoError(t, s.Close(f.ctx))
		require.ErrorIs(t, f.store.KeepAlive(f.ctx, s.ID()), model.ErrLeaseNotFound)
		require.ErrorIs(t, s.Err(), fault.New(fault.Closed, ""))
		require.NoError(t, s.Close(f.ctx))
	})
}

func TestNewSessionFailsIfTheLeaseExpiredDuringTheGrant(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		p := &proxy{Store: f.store}
		p.on("Grant", answerAfter(2*ttl))
		_, err := coord.NewSession(f.ctx, p, coord.SessionOptions{TTL: ttl})
		require.ErrorIs(t, err, model.ErrLeaseNotFound)
	})
}

func TestCloseRevokesTheLeaseOfALostSession(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		s, p := f.session()
		p.on("KeepAlive", loseAnswer)
		time.Sleep(ttl)
		require.ErrorIs(t, s.Err(), coord.ErrLost)
		require.NoError(t, f.store.KeepAlive(f.ctx, s.ID()))
		require.NoError(t, s.Close(f.ctx))
		require.ErrorIs(t, f.store.KeepAlive(f.ctx, s.ID()), model.ErrLeaseNotFound)
	})
}
