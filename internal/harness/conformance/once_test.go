package conformance

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// increment has no read, so nothing but the session keeps it from being applied twice.
func increment(tx *kv.Tx) error {
	tx.Add(b("n"), 1)
	return nil
}

func TestUpdateResolvesACommitWhoseAnswerIsLost(t *testing.T) {
	onEach(t, 3, func(s subject, link *kvtest.Link) {
		s.setLeader(1)
		require.NoError(s, kv.Update(s.ctx, s.db, increment))
		link.StallAnswers()
		s.cluster.Cut(1, 0)
		done := make(chan error)
		go func() { done <- kv.Update(s.ctx, s.db, increment) }()
		time.Sleep(100 * time.Millisecond)
		item, err := s.replicas()[1].Get(s.ctx, b("n"))
		require.NoError(s, err)
		require.Equal(s, "2", string(item.Value), "it is committed, and the caller does not know")
		s.cluster.Crash(1)
		link.Break()
		require.NoError(s, <-done)
		require.Equal(s, []string{"n=2"}, s.list(kv.RangeOptions{}))
	})
}

func TestEveryWriteOfASessionSurvivesALostAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 1)
		link, ctx := c.Link(), t.Context()
		db := implementations["session on a client"](t, c, link)
		loseNextAnswer := func() {
			link.StallAnswers()
			time.AfterFunc(100*time.Millisecond, link.Break)
		}
		for name, remove := range map[string]func() (kv.DeleteResult, error){
			"Delete":       func() (kv.DeleteResult, error) { return db.Delete(ctx, b("k")) },
			"DeleteRange":  func() (kv.DeleteResult, error) { return db.DeleteRange(ctx, b("k"), nil) },
			"DeletePrefix": func() (kv.DeleteResult, error) { return db.DeletePrefix(ctx, b("k")) },
		} {
			loseNextAnswer()
			swap, err := db.CompareAndSwap(ctx, b("k"), 0, nil)
			require.NoError(t, err)
			require.True(t, swap.Swapped)
			loseNextAnswer()
			deleted, err := remove()
			require.NoError(t, err, name)
			require.EqualValues(t, 1, deleted.Deleted, name)
		}
		id, err := db.Grant(ctx, time.Minute)
		require.NoError(t, err)
		loseNextAnswer()
		require.NoError(t, db.Revoke(ctx, id))
	})
}

func TestASessionDeletesMoreKeysThanATransactionCan(t *testing.T) {
	c := kvtest.New(t, 1)
	const batch, keys = kvlimit.MaxOps / 4, kvlimit.MaxTxnVisits + kvlimit.MaxOps/4
	for first := 0; first < keys; first += batch {
		ops := make([]kv.Op, batch)
		for i := range ops {
			ops[i] = kv.Put(fmt.Appendf(nil, "k%06d", first+i), nil)
		}
		require.NoError(t, errorOf(c.Store(0).Txn(t.Context(), kv.Do(ops...))))
	}
	count := func(tx *kv.Tx) error { return errorOf(tx.Count(kv.RangeOptions{})) }
	require.ErrorIs(t, kv.Update(t.Context(), c.Store(0), count), kv.ErrTooLarge)
	require.NoError(t, kv.Read(t.Context(), c.Store(0), count))

	s := subject{t, t.Context(), sessionOn(t, c.Store(0)), c}
	s.put("l", "stays")
	r, err := s.db.DeletePrefix(s.ctx, b("k"))
	require.NoError(t, err)
	require.EqualValues(t, keys, r.Deleted)
	require.Equal(t, []string{"l=stays"}, s.list(kv.RangeOptions{}))
}

// withImplicitSession runs a test on the store of node 0 and on a client, and passes their Close.
func withImplicitSession(t *testing.T, test func(s subject, close func())) {
	for _, name := range []string{"store", "client"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := kvtest.NewWith(t, 3, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
					opts.Node.TickInterval = tier.Pick(25*time.Millisecond, 0) // Fewer ticks make the waiting cheap.
				}})
				db, close := kv.DB(c.Store(0)), func() { c.Stop(0) }
				if name == "client" {
					remote := c.Client()
					db, close = remote, func() { require.NoError(t, remote.Close()) }
				}
				test(subject{t, t.Context(), db, c}, close)
			})
		})
	}
}

func (s subject) leases() []kv.LeaseStatus {
	s.Helper()
	leases, err := s.cluster.Store(1).Leases(s.ctx)
	require.NoError(s, err)
	return leases
}

func TestAnIdleImplicitSessionWritesNothingToTheLog(t *testing.T) {
	withImplicitSession(t, func(s subject, _ func()) {
		require.NoError(s, kv.Update(s.ctx, s.db, func(tx *kv.Tx) error { return errorOf(tx.Count(kv.RangeOptions{})) }))
		require.Empty(s, s.leases(), "only a write opens it")
		for range 2 {
			require.NoError(s, kv.Update(s.ctx, s.db, increment))
			require.Len(s, s.leases(), 1)
			time.Sleep(once.IdleTime + 3*time.Second)
			require.Empty(s, s.leases())
			applied := s.cluster.Store(0).Group().Applied()
			time.Sleep(once.TTL)
			require.Equal(s, applied, s.cluster.Store(0).Group().Applied())
		}
	})
}

func TestAnImplicitSessionIsRenewedAndReplaced(t *testing.T) {
	withImplicitSession(t, func(s subject, _ func()) {
		require.NoError(s, kv.Update(s.ctx, s.db, increment))
		id := s.leases()[0].ID
		for range 40 {
			time.Sleep(once.TTL / 30)
			require.NoError(s, kv.Update(s.ctx, s.db, increment))
		}
		require.NoError(s, s.db.Revoke(s.ctx, id), "it has outlived its TTL")
		require.NoError(s, kv.Update(s.ctx, s.db, increment))
		require.Equal(s, []string{"n=42"}, s.list(kv.RangeOptions{}))
	})
}

func TestAllUpdatesShareOneLeaseWhichCloseRevokes(t *testing.T) {
	withImplicitSession(t, func(s subject, close func()) {
		const callers = kvlimit.MaxSessionWrites + 100
		var all sync.WaitGroup
		for range callers {
			all.Go(func() { assert.NoError(s, kv.Update(s.ctx, s.db, increment)) })
		}
		all.Wait()
		require.Equal(s, []string{fmt.Sprint("n=", callers)}, s.list(kv.RangeOptions{}))
		require.Len(s, s.leases(), 1)
		close()
		require.Empty(s, s.leases())
		require.ErrorIs(s, kv.Update(s.ctx, s.db, increment), kv.ErrClosed)
	})
}

func TestCloseLetsACommitFinish(t *testing.T) {
	withImplicitSession(t, func(s subject, close func()) {
		require.NoError(s, kv.Update(s.ctx, s.db, increment))
		done := make(chan error, 1)
		go func() { done <- kv.Update(s.ctx, s.db, increment) }()
		synctest.Wait()
		close()
		require.NoError(s, <-done)
		require.Empty(s, s.leases())
	})
}

func TestACommitThatOutlivesItsSessionIsUncertain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 1)
		link := c.Link()
		s := subject{t, t.Context(), c.ClientWith(client.Options{Dial: link.Dial}), c}
		require.NoError(t, kv.Update(s.ctx, s.db, increment))
		link.StallAnswers()
		time.AfterFunc(100*time.Millisecond, func() { link.Block(0); link.Break() })
		time.AfterFunc(2*once.TTL, link.Heal)
		err := kv.Update(s.ctx, s.db, increment)
		require.ErrorIs(t, err, kv.ErrUncertain)
		require.ErrorIs(t, err, kv.ErrSessionEnded)
		require.NoError(t, kv.Update(s.ctx, s.db, increment))
		require.Equal(t, []string{"n=3"}, s.list(kv.RangeOptions{}))
	})
}

func TestUnansweredGrantsDoNotAddUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		link := c.Link()
		s := subject{t, t.Context(), c.ClientWith(client.Options{Dial: link.Dial}), c}
		for range 5 {
			s.put("connected", "")
			link.StallAnswers()
			ctx, cancel := context.WithTimeout(s.ctx, 100*time.Millisecond)
			err := kv.Update(ctx, s.db, increment)
			cancel()
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.NotErrorIs(t, err, kv.ErrUncertain, "the commit was not sent")
			require.LessOrEqual(t, len(s.leases()), 1)
			link.Break()
			time.Sleep(time.Second)
			require.Len(t, s.leases(), 1, "the session has opened in place of the unanswered grant")
			time.Sleep(once.IdleTime + 3*time.Second)
		}
		require.NoError(t, kv.Update(s.ctx, s.db, increment))
		require.Len(t, s.leases(), 1)
	})
}

func TestATenantNeedsTheLeaseRightAndOneLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 1)
		role := func(version uint64, rights access.Right) {
			rules := []access.Rule{{Rights: access.Read | access.Write, From: b("n"), To: b("o")}, {Rights: rights}}
			require.NoError(t, errorOf(c.Store(0).ChangeAccess(t.Context(), version,
				access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}),
				access.SetRole(access.Role{Name: "counter", Rules: rules}),
				access.SetUser(access.User{Name: "ann", Roles: []string{"counter"}}),
				access.SetToken(access.Token{User: "ann", Hash: access.HashToken("ann's token"), Created: time.Now()}),
				access.SetUserQuota(access.UserQuota{User: "ann", MaxLeases: 1}),
			)))
		}
		role(0, access.Members)
		db := c.ClientWith(client.Options{Token: "ann's token"})
		err := kv.Update(t.Context(), db, increment)
		require.ErrorIs(t, err, client.ErrDenied)
		require.ErrorContains(t, err, "the lease of its session")

		role(1, access.Lease)
		for _, idle := range []time.Duration{0, time.Second, once.IdleTime + 2*time.Second, 0} {
			time.Sleep(idle)
			require.NoError(t, kv.Update(t.Context(), db, increment))
		}
		second := c.ClientWith(client.Options{Token: "ann's token"})
		require.ErrorIs(t, kv.Update(t.Context(), second, increment), kv.ErrQuota)
		require.NoError(t, db.Close())
		require.NoError(t, kv.Update(t.Context(), second, increment))
	})
}
