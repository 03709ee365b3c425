package coord_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// campaign starts a campaign in election "e" with a new session.
func (f *fixture) campaign(value string) (*call[*coord.Leadership], *coord.Session) {
	s, _ := f.session()
	return start(f.ctx, func(ctx context.Context) (*coord.Leadership, error) {
		return coord.NewElection(s, "e").Campaign(ctx, []byte(value))
	}), s
}

// observe collects the values that Observe reports in election "e", up to a limit.
func (f *fixture) observe(s *coord.Session, limit int) *call[[]string] {
	return start(f.ctx, func(ctx context.Context) (values []string, _ error) {
		for leader, err := range coord.NewElection(s, "e").Observe(ctx) {
			if values = append(values, string(leader.Value)); err != nil || len(values) == limit {
				return values, err
			}
		}
		return values, nil
	})
}

func TestLeadershipPassesOn(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		s, p := f.session()
		p.stale = true
		expect := func(want coord.Leader) {
			t.Helper()
			leader, ok, err := coord.NewElection(s, "e").Leader(f.ctx)
			require.NoError(t, err)
			require.Equal(t, want, leader)
			require.Equal(t, want.Token != 0, ok)
		}
		expect(coord.Leader{})
		a, _ := f.campaign("a")
		b, sessionB := f.campaign("b")
		first := a.succeeded(t)
		require.NoError(t, first.Proclaim(f.ctx, []byte("a2")))
		expect(coord.Leader{Value: []byte("a2"), Token: first.Token()})
		require.True(t, f.holds(first.Held()))
		require.False(t, b.returned())

		require.NoError(t, first.Resign(f.ctx))
		second := b.succeeded(t)
		require.False(t, f.holds(first.Held()))
		require.ErrorIs(t, first.Proclaim(f.ctx, []byte("a3")), model.ErrSessionEnded)
		expect(coord.Leader{Value: []byte("b"), Token: second.Token()})

		require.NoError(t, second.Proclaim(f.ctx, []byte("b2")))
		require.NoError(t, sessionB.Close(f.ctx))
		expect(coord.Leader{})
	})
}

func TestResigningTwiceDoesNotAffectLaterCampaigns(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		a, s := f.campaign("a")
		old := a.succeeded(t)
		require.NoError(t, old.Resign(f.ctx))
		campaign := func(ctx context.Context) (*coord.Leadership, error) {
			return coord.NewElection(s, "e").Campaign(ctx, nil)
		}
		current := start(f.ctx, campaign).succeeded(t)
		require.NoError(t, old.Resign(f.ctx))
		require.False(t, f.holds(old.Held()))
		require.True(t, f.holds(current.Held()))
		require.False(t, start(f.ctx, campaign).returned())
	})
}

func TestObserveReportsEachLeaderAndValueOnce(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		s, _ := f.session()
		observer := f.observe(s, 4)
		a, _ := f.campaign("a")
		b, _ := f.campaign("same")
		require.NoError(t, a.succeeded(t).Proclaim(f.ctx, []byte("same")))
		require.False(t, observer.returned())
		require.NoError(t, a.result.Resign(f.ctx))
		require.False(t, observer.returned())
		require.NoError(t, b.succeeded(t).Resign(f.ctx))
		require.False(t, observer.returned())
		f.campaign("c")
		require.Equal(t, []string{"a", "same", "same", "c"}, observer.succeeded(t))
	})
}

func TestObserveSeesAChangeBetweenItsReadAndItsWatch(t *testing.T) {
	for _, compacted := range []bool{false, true} {
		withStore(t, func(t *testing.T, f *fixture) {
			a, _ := f.campaign("a")
			leader := a.succeeded(t)
			s, p := f.session()
			p.on("Watch", after(func() {
				require.NoError(t, leader.Proclaim(f.ctx, []byte("a2")))
				if compacted {
					f.compact()
				}
			}), pass)
			require.Equal(t, []string{"a", "a2"}, f.observe(s, 2).succeeded(t))
		})
	}
}

func TestObserveEndsWithTheStoresError(t *testing.T) {
	for _, method := range []string{"Range", "Watch"} {
		withStore(t, func(t *testing.T, f *fixture) {
			s, p := f.session()
			p.on(method, refuse(errDown))
			f.observe(s, 1).failed(t, errDown)
		})
	}
}
