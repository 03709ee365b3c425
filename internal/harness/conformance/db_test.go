package conformance

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"iter"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// subject is a DB under test, on an empty store.
type subject struct {
	*testing.T
	ctx     context.Context
	db      kv.DB
	cluster *kvtest.Cluster
}

// wrapper is how a user would add behavior to a DB. It hides all other methods.
type wrapper struct{ kv.DB }

func sessionOn(t *testing.T, store coord.Store) kv.DB {
	s, err := coord.NewSession(t.Context(), store, coord.SessionOptions{TTL: time.Minute})
	require.NoError(t, err)
	t.Cleanup(func() { _ = s.Close(t.Context()) }) // The context has ended, so this does not block.
	return s
}

// implementations open a DB. Embedded ones use node 0, and remote ones dial through link.
var implementations = map[string]func(t *testing.T, c *kvtest.Cluster, link *kvtest.Link) kv.DB{
	"store":         func(_ *testing.T, c *kvtest.Cluster, _ *kvtest.Link) kv.DB { return c.Store(0) },
	"wrapped store": func(_ *testing.T, c *kvtest.Cluster, _ *kvtest.Link) kv.DB { return wrapper{c.Store(0)} },
	"session on a store": func(t *testing.T, c *kvtest.Cluster, _ *kvtest.Link) kv.DB {
		return sessionOn(t, struct{ coord.Store }{c.Store(0)})
	},
	"client": func(_ *testing.T, c *kvtest.Cluster, link *kvtest.Link) kv.DB {
		return c.ClientWith(client.Options{Dial: link.Dial})
	},
	"session on a client": func(t *testing.T, c *kvtest.Cluster, link *kvtest.Link) kv.DB {
		return sessionOn(t, c.ClientWith(client.Options{Dial: link.Dial}))
	},
	"handle of a client": func(_ *testing.T, c *kvtest.Cluster, link *kvtest.Link) kv.DB {
		return c.ClientWith(client.Options{Dial: link.Dial, Group: "another"}).DB("kv")
	},
	"handle with a replica": func(_ *testing.T, c *kvtest.Cluster, _ *kvtest.Link) kv.DB { return c.Host(0).DB("kv") },
	"handle without a replica": func(t *testing.T, c *kvtest.Cluster, _ *kvtest.Link) kv.DB {
		_, err := c.Host(0).CreateGroup(t.Context(), kv.NewGroup{Name: "placed", Replicas: c.Size()})
		require.NoError(t, err)
		outsider := c.Host(c.Add())
		require.Nil(t, outsider.Store("placed"))
		subject{T: t, ctx: t.Context(), cluster: c}.setLeader(0)
		return outsider.DB("placed")
	},
}

// replicas returns those of the subject's store, by node.
func (s subject) replicas() (stores []*kv.Store) {
	name := cmp.Or(s.cluster.Host(0).Store("placed"), s.cluster.Store(0)).Group().Name()
	for i := range s.cluster.Size() {
		if store := s.cluster.Host(i).Store(name); store != nil {
			stores = append(stores, store)
		}
	}
	return stores
}

func (s subject) setLeader(i int) {
	s.cluster.SetLeader(i)
	if leader := s.cluster.LeaderOf(s.replicas()[0].Group().Name()); leader != i {
		require.NoError(s, s.replicas()[leader].Transfer(s.ctx, s.cluster.ID(i)))
	}
}

// onEach runs a test on each implementation, in virtual time.
func onEach(t *testing.T, nodes int, test func(s subject, link *kvtest.Link)) {
	for name, open := range implementations {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := kvtest.New(t, nodes)
				link := c.Link()
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
				defer cancel()
				test(subject{t, ctx, open(t, c, link), c}, link)
			})
		})
	}
}

func onEachSingle(t *testing.T, test func(s subject)) {
	onEach(t, 1, func(s subject, _ *kvtest.Link) { test(s) })
}

func b(s string) []byte { return []byte(s) }

func (s subject) put(key, value string) kv.Revision {
	s.Helper()
	revision, err := s.db.Put(s.ctx, b(key), b(value))
	require.NoError(s, err)
	return revision
}

// list returns the selected items as "key=value".
func (s subject) list(opts kv.RangeOptions) (items []string) {
	s.Helper()
	r, err := s.db.Range(s.ctx, opts)
	require.NoError(s, err)
	for _, item := range r.Items {
		items = append(items, fmt.Sprintf("%s=%s", item.Key, item.Value))
	}
	return items
}

func TestGetReadsWhatWasPut(t *testing.T) {
	onEachSingle(t, func(s subject) {
		first, second := s.put("k", "1"), s.put("k", "2")
		last := s.put("k\x00", "")
		item, err := s.db.Get(s.ctx, b("k"))
		require.NoError(s, err)
		require.Equal(s, kv.Item{Key: b("k"), Value: b("2"), CreateRevision: first, ModRevision: second, Version: 2}, item)

		old, err := s.db.GetWith(s.ctx, b("k"), kv.GetOptions{Revision: first, Level: kv.AtLeastRevision(last)})
		require.NoError(s, err)
		require.Equal(s, "1", string(old.Item.Value))
		require.Equal(s, first, old.Revision)
		require.NotZero(s, old.Applied)

		missing, err := s.db.GetWith(s.ctx, b("j"), kv.GetOptions{})
		require.ErrorIs(s, err, kv.ErrNotFound)
		require.Equal(s, last, missing.Revision)

		_, err = s.db.GetWith(s.ctx, b("k"), kv.GetOptions{Revision: last + 1})
		require.ErrorIs(s, err, kv.ErrFutureRevision)
		require.NoError(s, s.replicas()[0].Compact(s.ctx, second))
		_, err = s.db.GetWith(s.ctx, b("k"), kv.GetOptions{Revision: first})
		var compacted *kv.RevisionError
		require.ErrorAs(s, err, &compacted)
		require.Equal(s, kv.RevisionError{Asked: first, Bound: second, Err: kv.ErrCompacted}, *compacted)
	})
}

func TestRangesAndDeletes(t *testing.T) {
	onEachSingle(t, func(s subject) {
		for _, key := range []string{"a", "b/1", "b/2", "c", "d", "e"} {
			s.put(key, "v")
		}
		require.Equal(s, []string{"b/2=v"}, s.list(kv.RangeOptions{Prefix: b("b/"), Reverse: true, Limit: 1}))
		deleted := func(r kv.DeleteResult, err error) kv.DeleteResult {
			require.NoError(s, err)
			return r
		}
		require.Equal(s, kv.DeleteResult{Revision: 7, Deleted: 1}, deleted(s.db.Delete(s.ctx, b("a"))))
		require.Equal(s, kv.DeleteResult{Revision: 7}, deleted(s.db.Delete(s.ctx, b("a"))))
		require.Equal(s, kv.DeleteResult{Revision: 8, Deleted: 2}, deleted(s.db.DeletePrefix(s.ctx, b("b/"))))
		require.Equal(s, kv.DeleteResult{Revision: 9, Deleted: 2}, deleted(s.db.DeleteRange(s.ctx, b("d"), nil)))
		require.Equal(s, []string{"c=v"}, s.list(kv.RangeOptions{}))
	})
}

func TestCompareAndSwapReturnsTheCurrentItem(t *testing.T) {
	onEachSingle(t, func(s subject) {
		large := bytes.Repeat(b("x"), 2*kvlimit.MaxSessionReadBytes)
		swap := func(expected kv.Revision) kv.SwapResult {
			r, err := s.db.CompareAndSwap(s.ctx, b("k"), expected, large)
			require.NoError(s, err)
			return r
		}
		require.Equal(s, kv.SwapResult{}, swap(5))
		require.Equal(s, kv.SwapResult{Swapped: true, Revision: 1}, swap(0))
		current := kv.Item{Key: b("k"), Value: large, CreateRevision: 1, ModRevision: 1, Version: 1}
		require.Equal(s, kv.SwapResult{Revision: 1, Found: true, Current: current}, swap(0))
		require.Equal(s, kv.SwapResult{Swapped: true, Revision: 2}, swap(1))
	})
}

func TestTxnTakesOneBranch(t *testing.T) {
	onEachSingle(t, func(s subject) {
		create := kv.If(kv.Version(b("k")).Equals(0)).Then(kv.Put(b("k"), b("v"))).Else(kv.Get(b("k")))
		r, err := s.db.Txn(s.ctx, create)
		require.NoError(s, err)
		require.True(s, r.Succeeded)
		r, err = s.db.Txn(s.ctx, create)
		require.NoError(s, err)
		require.False(s, r.Succeeded)
		require.Equal(s, "v", string(r.Results[0].Item.Value))
		_, err = s.db.Txn(s.ctx, kv.Do(kv.Put(b("k"), nil), kv.Delete(b("k"))))
		require.ErrorIs(s, err, kv.ErrDuplicateWrite)
	})
}

func TestLeasesEndWithTheirKeys(t *testing.T) {
	onEachSingle(t, func(s subject) {
		next, stop := iter.Pull2(s.db.Watch(s.ctx, kv.WatchOptions{Prefix: b("k"), Revision: 1}))
		defer stop()
		id, err := s.db.Grant(s.ctx, 3*time.Second)
		require.NoError(s, err)
		_, err = s.db.PutWith(s.ctx, b("k"), b("v"), kv.PutOptions{Lease: id})
		require.NoError(s, err)
		batch, err, _ := next()
		require.NoError(s, err)
		require.Equal(s, id, batch.Events[0].Item.Lease)
		for range 3 {
			time.Sleep(2 * time.Second)
			require.NoError(s, s.db.KeepAlive(s.ctx, id))
		}
		require.NoError(s, s.db.Revoke(s.ctx, id))
		batch, err, _ = next()
		require.NoError(s, err)
		require.True(s, batch.Events[0].Deleted)

		_, err = s.db.PutWith(s.ctx, b("k"), nil, kv.PutOptions{Lease: id})
		require.ErrorIs(s, err, kv.ErrLeaseNotFound)
		require.ErrorIs(s, s.db.KeepAlive(s.ctx, id), kv.ErrLeaseNotFound)
		require.ErrorIs(s, s.db.Revoke(s.ctx, id), kv.ErrLeaseNotFound)
	})
}

func errorOf[T any](_ T, err error) error { return err }

// callAll calls every method that has a result, and returns the errors.
func callAll(ctx context.Context, db kv.DB, key []byte, ttl time.Duration, lease kv.LeaseID) map[string]error {
	return map[string]error{
		"Get":            errorOf(db.Get(ctx, key)),
		"GetWith":        errorOf(db.GetWith(ctx, key, kv.GetOptions{})),
		"Range":          errorOf(db.Range(ctx, kv.RangeOptions{From: key})),
		"Put":            errorOf(db.Put(ctx, key, nil)),
		"PutWith":        errorOf(db.PutWith(ctx, key, nil, kv.PutOptions{})),
		"Delete":         errorOf(db.Delete(ctx, key)),
		"DeleteRange":    errorOf(db.DeleteRange(ctx, key, nil)),
		"DeletePrefix":   errorOf(db.DeletePrefix(ctx, key)),
		"CompareAndSwap": errorOf(db.CompareAndSwap(ctx, key, 0, nil)),
		"Txn":            errorOf(db.Txn(ctx, kv.Do(kv.Put(key, nil)))),
		"Grant":          errorOf(db.Grant(ctx, ttl)),
		"KeepAlive":      db.KeepAlive(ctx, lease),
		"Revoke":         db.Revoke(ctx, lease),
		"Update":         kv.Update(ctx, db, func(tx *kv.Tx) error { tx.Put(key, nil); return nil }),
		"Read":           kv.Read(ctx, db, func(tx *kv.Tx) error { return errorOf(tx.Get(key)) }),
	}
}

func TestInvalidRequestsAreRefused(t *testing.T) {
	onEachSingle(t, func(s subject) {
		for method, err := range callAll(s.ctx, s.db, make([]byte, 2*kvlimit.MaxKeyBytes), 0, 0) {
			require.ErrorAs(s, err, new(*kv.InvalidError), method)
			require.NotErrorIs(s, err, kv.ErrUncertain, method)
		}
	})
}

func TestAnEndedContextDoesNothing(t *testing.T) {
	onEachSingle(t, func(s subject) {
		s.put("k", "v")
		ctx, cancel := context.WithCancel(s.ctx)
		cancel()
		for method, err := range callAll(ctx, s.db, b("k"), time.Second, 1) {
			require.ErrorIs(s, err, context.Canceled, method)
			require.NotErrorIs(s, err, kv.ErrUncertain, method)
		}
		require.Equal(s, []string{"k=v"}, s.list(kv.RangeOptions{}))
	})
}

func TestAWriteWithoutAMajorityIsUncertain(t *testing.T) {
	onEach(t, 3, func(s subject, _ *kvtest.Link) {
		s.put("k", "v")
		s.cluster.Isolate(0)
		ctx, cancel := context.WithTimeout(s.ctx, 50*time.Millisecond)
		defer cancel()
		_, err := s.db.Put(ctx, b("k"), nil)
		require.ErrorIs(s, err, kv.ErrUncertain)
		require.ErrorIs(s, err, client.ErrUncertain)
	})
}
