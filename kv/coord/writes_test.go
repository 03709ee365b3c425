package coord_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// putK returns a function that writes key "k" in a session.
func putK(s *coord.Session) func(context.Context) (model.Revision, error) {
	return func(ctx context.Context) (model.Revision, error) { return s.Put(ctx, []byte("k"), nil) }
}

func TestARepeatedWriteIsExecutedOnce(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		s, p := f.session()
		txn := func(ctx context.Context) (model.Revision, error) {
			r, err := s.Txn(ctx, model.Do(model.Put([]byte("k"), nil)))
			return r.Revision, err
		}
		for i, write := range []func(context.Context) (model.Revision, error){putK(s), txn, putK(s)} {
			var deliver func()
			p.on("Write", keepInFlight(&deliver), loseAnswer, refuse(errDown), pass)
			revision, err := write(f.ctx)
			require.NoError(t, err)
			deliver()
			item := f.items("k")[0]
			require.EqualValues(t, i+1, item.Version)
			require.Equal(t, revision, item.ModRevision)
		}
	})
}

func TestAWriteThatWasGivenUpDoesNotStandInForTheNext(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		s, p := f.session()
		p.on("Write", loseAnswer, pass)
		ctx, cancel := context.WithTimeout(f.ctx, time.Millisecond)
		defer cancel()
		start(ctx, putK(s)).failed(t, errUncertain)
		start(f.ctx, putK(s)).succeeded(t)
		require.EqualValues(t, 2, f.items("k")[0].Version)
	})
}

func TestTheErrorOfAWriteSaysWhetherItMayHaveHappened(t *testing.T) {
	refused := &model.InvalidError{Field: "lease", Err: model.ErrLeaseNotFound}
	ended := &model.InvalidError{Field: "session", Err: model.ErrSessionEnded}
	format := &model.InvalidError{Field: "format", Problem: "n3 is not connected"}
	closed := fault.New(fault.Closed, "closed")
	for _, c := range []struct {
		name string
		// first and then are the errors of the first attempt and of all later ones.
		first, then, want error
		uncertain         bool
		attempts          int // 0: as many as the context allows
	}{
		{"not sent", errDown, nil, errDown, false, 1},
		{"session had ended", ended, nil, ended, false, 1},
		{"lost, then refused", errUncertain, refused, refused, false, 2},
		{"lost, then refused before it was proposed", errUncertain, format, format, true, 2},
		{"lost, then session ended", errUncertain, ended, ended, true, 2},
		{"lost, then store closed", errUncertain, closed, closed, true, 2},
		{"lost, then not sent", errUncertain, errDown, errDown, true, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			withStore(t, func(t *testing.T, f *fixture) {
				s, p := f.session()
				p.on("Write", refuse(c.first), refuse(c.then))
				ctx, cancel := context.WithTimeout(f.ctx, time.Second)
				defer cancel()
				_, err := s.Delete(ctx, []byte("k"))
				require.ErrorIs(t, err, c.want)
				require.Equal(t, c.uncertain, errors.Is(err, errUncertain), "%v", err)
				if c.uncertain {
					require.NotContains(t, err.Error(), "nothing was done")
				}
				if c.attempts > 0 {
					require.Equal(t, c.attempts, p.count("Write"))
				} else {
					require.Error(t, ctx.Err())
				}
			})
		})
	}
}

func TestASlowWriteKeepsItsResultAndLimitsLaterWrites(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		s, p := f.session()
		release := make(chan struct{})
		p.on("Write", func(ctx context.Context, do func(context.Context) error) error {
			err := loseAnswer(ctx, do)
			select {
			case <-release:
			case <-ctx.Done():
			}
			return err
		}, pass)
		slow := start(f.ctx, putK(s))
		first := f.items("k")[0].ModRevision
		for range kvlimit.MaxSessionWrites - 1 {
			_, err := putK(s)(f.ctx)
			require.NoError(t, err)
		}
		ctx, cancel := context.WithCancel(f.ctx)
		cancelled, waiting := start(ctx, putK(s)), start(f.ctx, putK(s))
		require.False(t, waiting.returned())
		cancel()
		cancelled.failed(t, context.Canceled)
		close(release)
		require.Equal(t, first, slow.succeeded(t))
		waiting.succeeded(t)
		require.EqualValues(t, kvlimit.MaxSessionWrites+1, f.items("k")[0].Version)
	})
}

func TestUpdateRetriesAfterAConflictAndKeepsTheLease(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		s, p := f.session()
		write := func(value string) interceptor {
			return after(func() {
				_, err := f.store.PutWith(f.ctx, []byte("k"), []byte(value), model.PutOptions{Lease: s.ID()})
				require.NoError(t, err)
			})
		}
		p.on("Write", write("a"), write("b"), pass)
		revision, err := coord.Update(f.ctx, p, []byte("k"), func(item model.Item) ([]byte, error) {
			return append(item.Value, '+'), nil
		})
		require.NoError(t, err)
		item := f.items("k")[0]
		require.Equal(t, "b+", string(item.Value))
		require.Equal(t, revision, item.ModRevision)
		require.Equal(t, s.ID(), item.Lease)

		_, err = coord.Update(f.ctx, p, []byte("k"), func(model.Item) ([]byte, error) { return nil, errDown })
		require.ErrorIs(t, err, errDown)
		p.on("Write", loseAnswer, pass)
		_, err = coord.Update(f.ctx, p, []byte("k"), func(model.Item) ([]byte, error) { return nil, nil })
		require.ErrorIs(t, err, errUncertain)
		require.Equal(t, item.Version+1, f.items("k")[0].Version, "without a session it is not repeated")
	})
}

func TestPutNextNeverReusesANumber(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		s, p := f.session()
		next := func(store coord.Store, want int) []byte {
			key, err := coord.PutNext(f.ctx, store, []byte("q/"), []byte("v"), model.PutOptions{Lease: s.ID()})
			require.NoError(t, err)
			require.Equal(t, fmt.Sprintf("q/%020d", want), string(key))
			require.Equal(t, s.ID(), f.items(string(key))[0].Lease)
			return key
		}
		p.on("Write", after(func() { next(f.store, 1) }), after(func() { next(f.store, 2) }), pass)
		_, err := f.store.Txn(f.ctx, model.Do(model.Delete(next(p, 3))))
		require.NoError(t, err)
		next(p, 4)
		f.put("q/", "no number")
		_, err = coord.PutNext(f.ctx, p, []byte("q/"), nil, model.PutOptions{})
		require.ErrorAs(t, err, new(*model.InvalidError))
	})
}

func TestAPutThatLostItsContextIsNotRepeated(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		s, p := f.session()
		detached := func(next interceptor) interceptor {
			return func(_ context.Context, do func(context.Context) error) error { return next(f.ctx, do) }
		}
		var deliver func()
		p.on("Write", detached(keepInFlight(&deliver)), detached(pass))
		_, err := putK(s)(f.ctx)
		deliver()
		require.EqualValues(t, 1, f.items("k")[0].Version)
		require.ErrorIs(t, err, errUncertain)
	})
}
