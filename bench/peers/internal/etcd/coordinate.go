package etcd

import (
	"context"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

// Watch watches keys, over the one stream that a client shares among its watchers; see
// load.Coordinator.
func (r *remote[M]) Watch(ctx context.Context, worker int, prefix []byte, changed func(n int, err error)) error {
	responses := r.clients[worker%len(r.clients)].Watch(ctx, string(prefix),
		clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	first, ok := <-responses
	if err := first.Err(); err != nil || !ok {
		return err
	}
	go func() {
		for response := range responses {
			if ctx.Err() != nil {
				return
			}
			changed(len(response.Events), response.Err())
		}
	}()
	return ctx.Err()
}

// Grant creates a lease. etcd's minimum TTL is 2 s.
func (r *remote[M]) Grant(ctx context.Context, worker int, ttl time.Duration) (load.Lease, error) {
	granted, err := r.clients[worker%len(r.clients)].Grant(ctx, int64(ttl/time.Second))
	if err != nil {
		return 0, err
	}
	return load.Lease(granted.ID), nil
}

// KeepAlive makes the client renew leases. It renews each one separately, over one stream.
func (r *remote[M]) KeepAlive(ctx context.Context, worker int, _ time.Duration, leases []load.Lease) error {
	for _, l := range leases {
		// Unread responses are dropped.
		if _, err := r.clients[worker%len(r.clients)].KeepAlive(ctx, clientv3.LeaseID(l)); err != nil {
			if ctx.Err() != nil {
				return nil
			}
			return err
		}
	}
	<-ctx.Done()
	return nil
}

// opening is a caller's session, created on first use.
type opening struct {
	once    sync.Once
	session *concurrency.Session
	err     error
}

// coordinate performs an operation in the caller's session.
func (r *remote[M]) coordinate(ctx context.Context, op *load.Op) (load.Done, error) {
	c := r.clients[op.Worker%len(r.clients)]
	kept, _ := r.sessions.LoadOrStore(op.Worker, &opening{})
	o := kept.(*opening)
	o.once.Do(func() { o.session, o.err = concurrency.NewSession(c) })
	if o.err != nil {
		return load.Done{}, o.err
	}
	if op.Kind == load.SessionPut {
		_, err := c.Put(ctx, string(op.Key), string(op.Value), clientv3.WithLease(o.session.Lease()))
		return load.Done{Items: 1, Bytes: len(op.Value)}, err
	}
	mutex := concurrency.NewMutex(o.session, string(op.Key))
	if err := mutex.Lock(ctx); err != nil {
		return load.Done{}, err
	}
	return load.Done{Items: 1}, mutex.Unlock(ctx)
}
