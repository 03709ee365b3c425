package coord_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// These tests run in virtual time on a real store. They put a step of one caller between two steps
// of another by intercepting calls to the store.

const ttl = 3 * time.Second

var (
	errUncertain = fault.New(fault.Uncertain, "the answer was lost")
	errDown      = errors.New("the store is unreachable; nothing was done")
)

// fixture is a store, and a context that ends after a minute.
type fixture struct {
	t     *testing.T
	ctx   context.Context
	store interface {
		coord.Store
		Compact(context.Context, model.Revision) error
	}
}

func withStore(t *testing.T, test func(*testing.T, *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 1)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		f := &fixture{t: t, ctx: ctx, store: c.Store(0)}
		f.put("other", "")
		test(t, f)
	})
}

// session opens a session whose calls can be intercepted.
func (f *fixture) session() (*coord.Session, *proxy) {
	p := &proxy{Store: f.store}
	return f.sessionOn(p), p
}

func (f *fixture) sessionOn(store coord.Store) *coord.Session {
	s, err := coord.NewSession(f.ctx, store, coord.SessionOptions{TTL: ttl})
	require.NoError(f.t, err)
	f.t.Cleanup(func() { _ = s.Close(f.ctx) }) // The context has ended, so this blocks for a second at most.
	return s
}

// locked returns a mutex that a new session has locked.
func (f *fixture) locked(name string) *coord.Mutex {
	s, _ := f.session()
	m := coord.NewMutex(s, name)
	_, err := m.Lock(f.ctx)
	require.NoError(f.t, err)
	return m
}

func (f *fixture) put(key, value string) model.Revision {
	revision, err := f.store.PutWith(f.ctx, []byte(key), []byte(value), model.PutOptions{})
	require.NoError(f.t, err)
	return revision
}

func (f *fixture) items(prefix string) []model.Item {
	r, err := f.store.Range(f.ctx, model.RangeOptions{Prefix: []byte(prefix)})
	require.NoError(f.t, err)
	return r.Items
}

// compact removes all history.
func (f *fixture) compact() { require.NoError(f.t, f.store.Compact(f.ctx, f.put("other", ""))) }

func (f *fixture) holds(c model.Compare) bool {
	r, err := f.store.Txn(f.ctx, model.If(c).Then(model.Get([]byte("other"))))
	require.NoError(f.t, err)
	return r.Succeeded
}

// call is a function that runs in the background.
type call[T any] struct {
	done   chan struct{}
	result T
	err    error
}

// start calls f in the background, and returns when f has returned or is blocked.
func start[T any](ctx context.Context, f func(context.Context) (T, error)) *call[T] {
	c := &call[T]{done: make(chan struct{})}
	go func() {
		defer close(c.done)
		c.result, c.err = f(ctx)
	}()
	synctest.Wait()
	return c
}

// returned reports whether the call returns within a tenth of a second.
func (c *call[T]) returned() bool {
	select {
	case <-c.done:
		return true
	case <-time.After(100 * time.Millisecond):
		return false
	}
}

func (c *call[T]) succeeded(t *testing.T) T {
	t.Helper()
	require.True(t, c.returned(), "the call is still blocked")
	require.NoError(t, c.err)
	return c.result
}

func (c *call[T]) failed(t *testing.T, want error) {
	t.Helper()
	require.True(t, c.returned(), "the call is still blocked")
	require.ErrorIs(t, c.err, want)
}

// interceptor replaces a call to the store. do makes the real call.
type interceptor func(ctx context.Context, do func(context.Context) error) error

func pass(ctx context.Context, do func(context.Context) error) error { return do(ctx) }

// refuse fails without calling the store.
func refuse(err error) interceptor {
	return func(context.Context, func(context.Context) error) error { return err }
}

// loseAnswer calls the store and reports an unknown outcome.
func loseAnswer(ctx context.Context, do func(context.Context) error) error {
	return errors.Join(do(ctx), errUncertain)
}

// hang blocks until the caller gives up.
func hang(ctx context.Context, _ func(context.Context) error) error {
	<-ctx.Done()
	return fmt.Errorf("%w: %w", errUncertain, ctx.Err())
}

// after runs step and then calls the store.
func after(step func()) interceptor {
	return func(ctx context.Context, do func(context.Context) error) error {
		step()
		return do(ctx)
	}
}

// answerAfter calls the store and delays the answer.
func answerAfter(d time.Duration) interceptor {
	return func(ctx context.Context, do func(context.Context) error) error {
		defer time.Sleep(d)
		return do(ctx)
	}
}

// keepInFlight reports an unknown outcome. Calling *deliver later passes the request to the store.
func keepInFlight(deliver *func()) interceptor {
	return func(ctx context.Context, do func(context.Context) error) error {
		*deliver = func() { _ = do(context.WithoutCancel(ctx)) }
		return errUncertain
	}
}

// maxCalls limits the calls of one method, so that a busy loop fails the test instead of hanging it.
const maxCalls = 5000

// proxy is a store whose calls can be intercepted.
type proxy struct {
	coord.Store
	// stale makes reads return the oldest state that their level allows, as a lagging replica may.
	stale bool

	mu      sync.Mutex
	scripts map[string][]interceptor
	calls   map[string]int
}

// on sets the interceptors for the next calls of a method. The last one stays. "Write" is PutWith or
// a transaction that writes.
func (p *proxy) on(method string, script ...interceptor) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.scripts == nil {
		p.scripts = map[string][]interceptor{}
	}
	p.scripts[method] = script
}

func (p *proxy) count(method string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.calls[method]
}

func (p *proxy) intercept(ctx context.Context, method string, do func(context.Context) error) error {
	p.mu.Lock()
	if p.calls == nil {
		p.calls = map[string]int{}
	}
	p.calls[method]++
	calls, script := p.calls[method], p.scripts[method]
	if len(script) > 1 {
		p.scripts[method] = script[1:]
	}
	p.mu.Unlock()
	switch {
	case calls > maxCalls:
		panic("a busy loop calls " + method)
	case len(script) == 0:
		return do(ctx)
	}
	return script[0](ctx, do)
}

func intercept[T any](ctx context.Context, p *proxy, method string, do func(context.Context) (T, error)) (T, error) {
	var result, none T
	err := p.intercept(ctx, method, func(ctx context.Context) (err error) {
		result, err = do(ctx)
		return err
	})
	if err != nil {
		return none, err
	}
	return result, nil
}

func (p *proxy) PutWith(ctx context.Context, key, value []byte, opts model.PutOptions) (model.Revision, error) {
	return intercept(ctx, p, "Write", func(ctx context.Context) (model.Revision, error) {
		return p.Store.PutWith(ctx, key, value, opts)
	})
}

func (p *proxy) Txn(ctx context.Context, txn model.Txn) (model.TxnResult, error) {
	if txn.ReadOnly() {
		return p.Store.Txn(ctx, txn)
	}
	return intercept(ctx, p, "Write", func(ctx context.Context) (model.TxnResult, error) {
		return p.Store.Txn(ctx, txn)
	})
}

func (p *proxy) Range(ctx context.Context, opts model.RangeOptions) (model.RangeResult, error) {
	if p.stale && opts.Revision == 0 && kvop.AllowsStale(opts.Level) {
		opts.Revision = max(model.Revision(opts.Level.Bound), 1)
	}
	return intercept(ctx, p, "Range", func(ctx context.Context) (model.RangeResult, error) {
		return p.Store.Range(ctx, opts)
	})
}

func (p *proxy) Watch(ctx context.Context, opts model.WatchOptions) iter.Seq2[model.WatchBatch, error] {
	if err := p.intercept(ctx, "Watch", func(context.Context) error { return nil }); err != nil {
		return func(yield func(model.WatchBatch, error) bool) { yield(model.WatchBatch{}, err) }
	}
	return p.Store.Watch(ctx, opts)
}

func (p *proxy) Grant(ctx context.Context, ttl time.Duration) (model.LeaseID, error) {
	return intercept(ctx, p, "Grant", func(ctx context.Context) (model.LeaseID, error) {
		return p.Store.Grant(ctx, ttl)
	})
}

func (p *proxy) KeepAlive(ctx context.Context, id model.LeaseID) error {
	return p.intercept(ctx, "KeepAlive", func(ctx context.Context) error { return p.Store.KeepAlive(ctx, id) })
}

func (p *proxy) Revoke(ctx context.Context, id model.LeaseID) error {
	return p.intercept(ctx, "Revoke", func(ctx context.Context) error { return p.Store.Revoke(ctx, id) })
}
