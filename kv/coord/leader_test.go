package coord_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

var leaderOptions = coord.LeaderOptions{TTL: ttl, Logger: slog.New(slog.DiscardHandler)}

// replica calls WhileLeader in the background.
type replica struct {
	*call[struct{}]
	stop context.CancelFunc
	// terms receives each call of the function.
	terms chan leaderTerm
}

type leaderTerm struct {
	ctx   context.Context
	token coord.Token
}

// startReplica campaigns with a function that returns when it has been canceled for linger.
func startReplica(t *testing.T, store coord.Store, linger time.Duration) *replica {
	ctx, stop := context.WithCancel(t.Context())
	r := &replica{stop: stop, terms: make(chan leaderTerm, 100)}
	r.call = start(ctx, func(ctx context.Context) (struct{}, error) {
		lead := func(ctx context.Context, token coord.Token) {
			r.terms <- leaderTerm{ctx, token}
			<-ctx.Done()
			time.Sleep(linger)
		}
		return struct{}{}, coord.WhileLeaderWith(ctx, store, "boss", leaderOptions, lead)
	})
	t.Cleanup(func() { <-r.done })
	time.Sleep(200 * time.Millisecond) // It has its place in the queue.
	return r
}

func (r *replica) leadsWithin(t *testing.T, d time.Duration) leaderTerm {
	t.Helper()
	select {
	case term := <-r.terms:
		return term
	case <-time.After(d):
		t.Fatalf("the replica does not lead within %v", d)
		return leaderTerm{}
	}
}

func (r *replica) waitsFor(t *testing.T, d time.Duration) {
	t.Helper()
	time.Sleep(d)
	require.Empty(t, r.terms, "the replica leads too early")
}

const atOnce = 100 * time.Millisecond

func TestALeaderThatShutsDownHandsOverWhenItsFunctionHasReturned(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		first, second := startReplica(t, f.store, 3*ttl), startReplica(t, f.store, 0)
		old := first.leadsWithin(t, atOnce)
		second.waitsFor(t, 3*ttl)
		require.NoError(t, old.ctx.Err())
		require.True(t, f.holds(coord.Fence(old.ctx)))

		first.stop()
		second.waitsFor(t, 3*ttl-time.Millisecond)
		next := second.leadsWithin(t, atOnce)
		first.failed(t, context.Canceled)
		require.Greater(t, next.token, old.token)
		require.False(t, f.holds(coord.Fence(old.ctx)))
		require.False(t, f.holds(coord.Fence(f.ctx)))

		second.stop()
		second.failed(t, context.Canceled)
		require.Empty(t, f.items("boss/"))
	})
}

// depositions are the ways in which an operator can end a leadership, given the leader's key.
var depositions = map[string]func(f *fixture, leader model.Item) error{
	"key deleted": func(f *fixture, leader model.Item) error {
		_, err := f.store.Txn(f.ctx, model.Do(model.Delete(leader.Key)))
		return err
	},
	"key overwritten": func(f *fixture, leader model.Item) error {
		_, err := f.store.PutWith(f.ctx, leader.Key, nil, model.PutOptions{})
		return err
	},
	"lease revoked": func(f *fixture, leader model.Item) error { return f.store.Revoke(f.ctx, leader.Lease) },
	"prefix deleted": func(f *fixture, _ model.Item) error {
		_, err := f.store.Txn(f.ctx, model.Do(model.DeletePrefix(b("boss/"))))
		return err
	},
}

func TestADeposedLeaderReturnsBeforeTheNextStarts(t *testing.T) {
	for name, depose := range depositions {
		t.Run(name, func(t *testing.T) {
			withStore(t, func(t *testing.T, f *fixture) {
				first := startReplica(t, f.store, time.Second)
				old, key := first.leadsWithin(t, atOnce), f.items("boss/")[0]
				second := startReplica(t, f.store, 0)
				require.NoError(t, depose(f, key))
				second.waitsFor(t, atOnce)
				require.ErrorIs(t, context.Cause(old.ctx), coord.ErrLeadershipLost)
				require.False(t, f.holds(coord.Fence(old.ctx)))
				second.waitsFor(t, time.Second-2*atOnce)
				if name != "prefix deleted" { // Then the first is back in the queue sooner.
					second.leadsWithin(t, 2*atOnce)
					second.stop()
				}
				require.Greater(t, first.leadsWithin(t, time.Second).token, old.token)
			})
		})
	}
}

func TestADeposedLeaderThatHearsNothingIsCanceledBeforeTheNextStarts(t *testing.T) {
	for name, depose := range depositions {
		t.Run(name, func(t *testing.T) {
			withStore(t, func(t *testing.T, f *fixture) {
				deaf := &proxy{Store: f.store}
				deaf.on("Watch", hang)
				first := startReplica(t, deaf, 0)
				old, key := first.leadsWithin(t, atOnce), f.items("boss/")[0]
				second := startReplica(t, f.store, 0)
				deaf.on("Range", hang)
				deaf.on("Write", hang)
				deaf.on("KeepAlive", refuse(nil)) // It reports success.
				require.NoError(t, depose(f, key))
				second.leadsWithin(t, 2*ttl)
				require.ErrorIs(t, context.Cause(old.ctx), coord.ErrLeadershipLost)
			})
		})
	}
}

func TestAPartitionedLeaderIsCanceledAndCampaignsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		first, second := startReplica(t, c.Store(0), 0), startReplica(t, c.Store(1), 0)
		old := first.leadsWithin(t, time.Second)
		c.Isolate(0)
		second.waitsFor(t, ttl)
		require.ErrorIs(t, context.Cause(old.ctx), coord.ErrLeadershipLost)
		next := second.leadsWithin(t, 2*ttl)
		c.Heal()
		first.waitsFor(t, 2*ttl)
		second.stop()
		require.Greater(t, first.leadsWithin(t, atOnce).token, next.token)
	})
}

func TestClosingAnEmbeddedStoreHandsOverAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		first, second := startReplica(t, c.Store(0), atOnce), startReplica(t, c.Store(1), 0)
		first.leadsWithin(t, time.Second)
		c.Stop(0)
		first.failed(t, kv.ErrClosed)
		second.leadsWithin(t, atOnce)
		startReplica(t, c.Store(0), 0).failed(t, kv.ErrClosed)
	})
}

func TestCloseDoesNotWaitLongForALeaderThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 1)
		r := startReplica(t, c.Store(0), time.Minute)
		r.leadsWithin(t, time.Second)
		began := time.Now()
		c.Stop(0)
		require.Less(t, time.Since(began), 3*time.Second)
	})
}

func TestALeaderThatReturnsOrPanicsResigns(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		session, _ := f.session()
		opts := leaderOptions
		opts.Value = b("host-a")
		var tokens []coord.Token
		require.PanicsWithValue(t, "bug", func() {
			_ = coord.WhileLeaderWith(f.ctx, session, "boss", opts, func(ctx context.Context, token coord.Token) {
				leader, _, err := coord.NewElection(session, "boss").Leader(ctx)
				require.NoError(t, err)
				require.Equal(t, coord.Leader{Value: opts.Value, Token: token}, leader)
				if tokens = append(tokens, token); len(tokens) == 3 {
					panic("bug")
				}
			})
		})
		require.IsIncreasing(t, tokens)
		require.Empty(t, f.items("boss/"))
	})
}

func TestWhileLeaderRetriesUntilAnErrorIsPermanent(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		p := &proxy{Store: f.store}
		p.on("Grant", refuse(errDown), refuse(errDown), pass, refuse(client.ErrDenied))
		r := startReplica(t, p, 0)
		term := r.leadsWithin(t, atOnce)
		p.on("Range", refuse(errDown), pass)
		time.Sleep(2 * ttl)
		require.NoError(t, term.ctx.Err())

		p.on("Range", refuse(client.ErrDenied))
		time.Sleep(ttl / 3)
		r.failed(t, client.ErrDenied)
		require.ErrorIs(t, context.Cause(term.ctx), coord.ErrLeadershipLost)
	})
}

func TestWhileLeaderRefusesInvalidArguments(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		lead := func(context.Context, coord.Token) { t.Error("it leads") }
		for _, name := range []string{"", strings.Repeat("x", kvlimit.MaxKeyBytes)} {
			err := coord.WhileLeaderWith(f.ctx, f.store, name, leaderOptions, lead)
			require.ErrorContains(t, err, "name: expected 1 to 4077 bytes")
		}
		opts := leaderOptions
		opts.TTL = time.Millisecond
		err := coord.WhileLeaderWith(f.ctx, f.store, "boss", opts, nil)
		_, invalid := errors.AsType[*model.InvalidError](err)
		require.True(t, invalid)
		require.ErrorContains(t, err, "ttl: expected 1s")
		require.ErrorContains(t, err, "lead: expected a function")

		f.put("boss/~running", "other data")
		require.ErrorContains(t, coord.WhileLeaderWith(f.ctx, f.store, "boss", leaderOptions, lead), `"boss/~running"`)
		require.Len(t, f.items("boss/"), 1)
	})
}

// A goroutine that still waits for a timer when the test ends makes synctest panic.
func TestWhileLeaderNeedsNoTimeToEndWithATestCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		leading := make(chan struct{}, 1)
		for i := range c.Size() {
			go coord.WhileLeaderWith(t.Context(), c.Store(i), "boss", leaderOptions,
				func(ctx context.Context, _ coord.Token) {
					leading <- struct{}{}
					<-ctx.Done()
				})
		}
		time.Sleep(time.Second)
		require.Len(t, leading, 1)
	})
}

func TestCampaignWaitsForTheCallbackOfADeposedLeader(t *testing.T) {
	for linger, wait := range map[time.Duration]time.Duration{ttl / 2: ttl / 2, 3 * ttl: ttl + ttl/10} {
		withStore(t, func(t *testing.T, f *fixture) {
			startReplica(t, f.store, linger).leadsWithin(t, time.Second)
			election := coord.NewElection(f.sessionOn(f.store), "boss")
			require.NoError(t, f.store.Revoke(f.ctx, f.items("boss/")[0].Lease))
			began := time.Now()
			_, err := election.Campaign(f.ctx, nil)
			require.NoError(t, err)
			require.WithinDuration(t, began.Add(wait), time.Now(), ttl/20)
			require.Empty(t, f.items("boss/~running"))
		})
	}
}
