package importer

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// racedStore lets another client write just before the import's next write or raise.
type racedStore struct {
	*kv.Store
	race func()
}

func (s *racedStore) lose() {
	if race := s.race; race != nil {
		s.race = nil
		race()
	}
}

func (s *racedStore) Txn(ctx context.Context, txn model.Txn) (model.TxnResult, error) {
	if !txn.ReadOnly() {
		s.lose()
	}
	return s.Store.Txn(ctx, txn)
}

func (s *racedStore) RaiseRevision(ctx context.Context, minimum model.Revision) (model.Revision, error) {
	s.lose()
	return s.Store.RaiseRevision(ctx, minimum)
}

// followThen copies the keys a, b and leased as Follow does, calls then, and ends without finishing.
func followThen(t *testing.T, store Store, then func(context.Context, *writer) error) error {
	c := contentOf(t, 4,
		&mvccpb.KeyValue{Key: []byte("a"), Value: []byte("etcd"), CreateRevision: 2, ModRevision: 2},
		&mvccpb.KeyValue{Key: []byte("b"), Value: []byte("etcd"), CreateRevision: 2, ModRevision: 3},
		&mvccpb.KeyValue{Key: []byte("leased"), CreateRevision: 4, ModRevision: 4, Lease: 7})
	c.leases[7] = time.Minute
	return withWriter(t.Context(), store, Options{Overwrite: true}, func(ctx context.Context, w *writer) error {
		w.follows = true
		if err := w.copy(ctx, c); err != nil || then == nil {
			return err
		}
		return then(ctx, w)
	})
}

func valuesOf(t *testing.T, store *kv.Store) map[string]string {
	all, err := store.Range(t.Context(), kv.RangeOptions{})
	require.NoError(t, err)
	values := map[string]string{}
	for _, item := range all.Items {
		values[string(item.Key)] = string(item.Value)
	}
	return values
}

func TestNoImportDestroysTheWriteOfAMovedClient(t *testing.T) {
	for name, op := range map[string]model.Op{
		"put a":    model.Put([]byte("a"), []byte("moved")),
		"put b":    model.Put([]byte("b"), []byte("moved")),
		"put new":  model.Put([]byte("new"), []byte("moved")),
		"delete b": model.Delete([]byte("b")),
	} {
		for _, when := range []string{"before a change", "during a change", "before a restart"} {
			t.Run(name+" "+when, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					store := &racedStore{Store: kvtest.New(t, 1).Store(0)}
					var moved map[string]string
					move := func() {
						_, err := store.Store.Txn(t.Context(), model.Do(op))
						assert.NoError(t, err)
						moved = valuesOf(t, store.Store)
					}
					err := followThen(t, store, func(ctx context.Context, w *writer) error {
						switch when {
						case "before a change":
							move()
						case "during a change":
							store.race = move
						default:
							move()
							return nil
						}
						return w.write(ctx, []model.Op{model.Delete([]byte("a")), model.Put([]byte("b"), nil)})
					})
					if when != "before a restart" {
						require.ErrorIs(t, err, errOtherWriter)
					}
					require.ErrorIs(t, followThen(t, store, nil), errOtherWriter)
					require.ErrorIs(t, copyContent(t, contentOf(t, 1), store, Options{Overwrite: true}), errOtherWriter)
					if name == "put new" && when == "during a change" { // The two writes don't conflict.
						require.Equal(t, "moved", valuesOf(t, store.Store)["new"])
					} else {
						require.Equal(t, moved, valuesOf(t, store.Store))
					}

					_, err = store.Delete(t.Context(), []byte(markKey)) // as the error advises
					require.NoError(t, err)
					require.NoError(t, followThen(t, store, nil))
				})
			})
		}
	}
}

func TestFollowNoticesAWriteThatTheRaiseHides(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &racedStore{Store: kvtest.New(t, 1).Store(0)}
		store.race = func() {
			_, err := store.Put(t.Context(), []byte("a"), []byte("moved"))
			assert.NoError(t, err)
		}
		require.ErrorIs(t, followThen(t, store, nil), errOtherWriter)
		require.Equal(t, "moved", valuesOf(t, store.Store)["a"])
	})
}

func TestAnUnfinishedImportCanBeRepeatedAfterItsLeasesHaveEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			opts.Groups[0].SegmentSize = 8 << 20
		}})
		require.NoError(t, followThen(t, c.Client(), nil))
		require.NoError(t, followThen(t, c.Client(), nil))
		time.Sleep(2 * time.Minute)
		require.NotContains(t, valuesOf(t, c.Store(0)), "leased")
		require.NoError(t, followThen(t, c.Client(), func(ctx context.Context, w *writer) error {
			var large []model.Op
			for i := range 20_000 {
				large = append(large, model.Delete(fmt.Append(nil, i)))
			}
			idle, put := []model.Op{model.Delete([]byte("none"))}, []model.Op{model.Put([]byte("c"), nil)}
			for _, ops := range [][]model.Op{idle, put, {model.Delete([]byte("c"))}, idle, large} {
				assert.NoError(t, w.add(ctx, ops))
			}
			assert.NoError(t, w.flush(ctx))
			return w.removeMark(ctx)
		}))
		require.Equal(t, map[string]string{"a": "etcd", "b": "etcd", "leased": ""}, valuesOf(t, c.Store(0)))
	})
}

func TestFollowFailsAtAWriteInTheStoreWhileEtcdIsIdle(t *testing.T) {
	_, dial := openSource(t)
	for _, interrupted := range []bool{false, true} {
		target := openWithPort(t)
		ctx, interrupt := context.WithTimeout(t.Context(), time.Minute)
		defer interrupt()
		opts := Options{SkipUsers: true, Warn: func(error) {}, Reached: func(int64) {
			_, err := target.Store(0).Put(ctx, []byte("moved"), nil)
			assert.NoError(t, err)
			if interrupted {
				interrupt()
			}
		}}
		_, err := Follow(ctx, dial("root"), target.Client(), opts)
		require.ErrorContains(t, err, errOtherWriter.Error())
		require.Equal(t, interrupted, ctx.Err() != nil)
		_, err = Follow(t.Context(), dial("root"), target.Client(), Options{SkipUsers: true, Overwrite: true})
		require.ErrorIs(t, err, errOtherWriter)
	}
}
