package ours

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/benchclient"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
)

// store is the coordination API of an embedded or a remote store.
type store interface {
	kv.DB
	KeepAliveAll(ctx context.Context, ids ...kv.LeaseID) (missing []kv.LeaseID, err error)
}

func (e *embedded) store(ctx context.Context, _ int) (store, error) {
	g, err := e.leader(ctx, 0)
	return g.store, err
}

// remote calls a cluster over its client ports.
type remote struct{ *benchclient.Remote }

func (r remote) close() error { return r.Close() }

func (r remote) store(_ context.Context, worker int) (store, error) {
	return r.Client(worker), nil
}

// Watch watches keys; see load.Coordinator.
func (c *cluster) Watch(ctx context.Context, worker int, prefix []byte, changed func(n int, err error)) error {
	s, err := c.calls.store(ctx, worker)
	if err != nil {
		return err
	}
	batches := s.Watch(ctx, kv.WatchOptions{Prefix: prefix})
	go func() {
		for batch, err := range batches {
			if ctx.Err() != nil {
				return
			}
			changed(len(batch.Events), err)
		}
	}()
	return nil
}

// Grant creates a lease.
func (c *cluster) Grant(ctx context.Context, worker int, ttl time.Duration) (load.Lease, error) {
	s, err := c.calls.store(ctx, worker)
	if err != nil {
		return 0, err
	}
	id, err := s.Grant(ctx, ttl)
	return load.Lease(id), err
}

// KeepAlive renews leases together, every third of their TTL.
func (c *cluster) KeepAlive(ctx context.Context, worker int, ttl time.Duration, leases []load.Lease) error {
	s, err := c.calls.store(ctx, worker)
	if err != nil {
		return err
	}
	ids := make([]kv.LeaseID, len(leases))
	for i, l := range leases {
		ids[i] = kv.LeaseID(l)
	}
	clock := load.SystemClock()
	for wait := rand.N(ttl / 3); ; wait = ttl / 3 { // clients don't begin all at once
		clock.Wait(ctx, clock.Now()+wait)
		if ctx.Err() != nil {
			return nil
		}
		if _, err := s.KeepAliveAll(ctx, ids...); err != nil && ctx.Err() == nil {
			return err
		}
	}
}

// sessions has the session of each caller, by its number.
type sessions struct{ all sync.Map }

// opening is a session that is created on first use.
type opening struct {
	once    sync.Once
	session *coord.Session
	err     error
}

func (s *sessions) of(ctx context.Context, worker int, store coord.Store) (*coord.Session, error) {
	kept, _ := s.all.LoadOrStore(worker, &opening{})
	o := kept.(*opening)
	o.once.Do(func() { o.session, o.err = coord.NewSession(ctx, store, coord.SessionOptions{}) })
	return o.session, o.err
}

// do performs an operation in the caller's session.
func (s *sessions) do(ctx context.Context, store coord.Store, op *load.Op) (load.Done, error) {
	session, err := s.of(ctx, op.Worker, store)
	if err != nil {
		return load.Done{}, err
	}
	if op.Kind == load.SessionPut {
		_, err := session.Put(ctx, op.Key, op.Value)
		return load.Done{Items: 1, Bytes: len(op.Value)}, err
	}
	mutex := coord.NewMutex(session, string(op.Key))
	if _, err := mutex.Lock(ctx); err != nil {
		return load.Done{}, err
	}
	return load.Done{Items: 1}, mutex.Unlock(ctx)
}

// close ends all sessions.
func (s *sessions) close(ctx context.Context) {
	var ending sync.WaitGroup
	s.all.Range(func(_, kept any) bool {
		if o := kept.(*opening); o.session != nil {
			ending.Go(func() { _ = o.session.Close(ctx) }) // the cluster is about to end
		}
		return true
	})
	ending.Wait()
}

// Memory returns the memory that the members hold; see load.MemoryCounter.
func (c *cluster) Memory(ctx context.Context) (uint64, error) {
	var sum uint64
	for _, s := range c.seats {
		if !s.apart {
			return 0, load.ErrUnsupported
		}
		held, err := s.askNumber(ctx, askMemory)
		if err != nil {
			return 0, err
		}
		sum += held
	}
	return sum, nil
}
