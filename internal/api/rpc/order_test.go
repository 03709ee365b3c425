//go:build long

package rpc

import (
	"context"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/interleave"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestEveryOrder(t *testing.T) {
	interleave.Test(t,
		interleave.Case{Name: "a call is given up while its answer comes", Switches: 2, Try: giveUpWhileAnswered},
		interleave.Case{Name: "a call begins while the connection fails", Switches: 2, Try: callWhileFailing},
		interleave.Case{Name: "the last answer comes while the connection is left", Switches: 2, Try: leaveWhileAnswered},
		interleave.Case{Name: "room is given back while somebody gives up waiting for it", Switches: 2, Try: roomWhileGivenUp},
		interleave.Case{Name: "a frame is queued while the outbox goes to rest", Switches: 2, Try: queueWhileResting},
		interleave.Case{Name: "a frame is counted while the outbox ends", Switches: 2, Try: countWhileEnding},
		interleave.Case{Name: "a call comes while the workers end", Switches: 1, Try: serveWhileClosing},
		interleave.Case{Name: "credit comes while a stream looks for it", Switches: 2, Try: grantWhileAwaited},
		interleave.Case{Name: "a client leaves while its stream is kept", Switches: 2, Try: cancelWhileKept},
		interleave.Case{Name: "a node closes while clients ask and give up", Switches: 3, Draws: 150, Try: closeWhileAsked},
	)
}

// sink is a connection that takes everything and says nothing.
type sink struct{ net.Conn }

func (sink) Write(b []byte) (int, error)      { return len(b), nil }
func (sink) Close() error                     { return nil }
func (sink) SetWriteDeadline(time.Time) error { return nil }

// idleConn is a client's connection whose loops a test runs itself.
func idleConn() *Conn {
	c := &Conn{conn: sink{}, opts: ConnOptions{}.withDefaults(), stop: make(chan struct{}), calls: map[uint64]*pendingCall{}}
	c.timer.fire = c.expire
	c.out = newOutbox(c.conn, frameLimits(c.opts.MaxFrame), c.opts.MaxQueueBytes, c.opts.WriteTimeout, c.stop, c.otherCalls)
	return c
}

// answerCall writes what is queued, and delivers the answer to a call.
func answerCall(t *testing.T, c *Conn, id uint64) {
	require.NoError(t, c.out.write(c.out.swap(nil)))
	f := newFrame(kindAnswer, nil, &PutResult{Revision: id})
	require.NoError(t, c.deliver(answer{head: answerHead{ID: id}, body: f.body()}))
}

// giveUpWhileAnswered: the next call gets its own answer, and not one that came too late for the
// call before.
func giveUpWhileAnswered(t *testing.T, together func(...func())) {
	c := idleConn()
	put := func(ctx context.Context) (uint64, error) {
		var result PutResult
		err := c.Call(ctx, "kv", VerbPut, &PutArgs{Key: []byte("k")}, &result)
		return result.Revision, err
	}
	ctx, cancel := context.WithCancel(t.Context())
	together(func() {
		if revision, err := put(ctx); err == nil {
			require.EqualValues(t, 1, revision)
		}
	}, func() {
		cancel()
		answerCall(t, c, 1)
	})
	next := c.lastID.Load() + 1
	answered := make(chan struct{})
	go func() {
		defer close(answered)
		for c.pending() == 0 {
			time.Sleep(time.Millisecond)
		}
		answerCall(t, c, next)
	}()
	revision, err := put(t.Context())
	require.NoError(t, err)
	require.Equal(t, next, revision)
	<-answered
}

// pending is how many calls wait.
func (c *Conn) pending() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.calls)
}

// callWhileFailing: no call waits for an answer that can no longer arrive.
func callWhileFailing(t *testing.T, together func(...func())) {
	c := idleConn()
	together(func() {
		err := c.Call(t.Context(), "kv", VerbPut, &PutArgs{Key: []byte("k")}, &PutResult{})
		require.ErrorIs(t, err, ErrClosed)
	}, func() { c.fail(ErrClosed) })
}

// leaveWhileAnswered: a drained connection ends, whichever goroutine is last to see that it is idle.
func leaveWhileAnswered(t *testing.T, together func(...func())) {
	c := idleConn()
	call := c.newPendingCall(0)
	require.NoError(t, c.register(1, call))
	together(func() {
		answerCall(t, c, 1)
		c.closeIfDrained()
	}, c.Drain)
	require.False(t, c.Usable())
	<-c.Done()
}

// roomWhileGivenUp: space that was granted to a canceled waiter is released, and the next waiter
// gets it.
func roomWhileGivenUp(t *testing.T, together func(...func())) {
	b := newSemaphore(2)
	b.take(2, "g", nil, nil)
	cancel := make(chan struct{})
	together(func() {
		if took, ok := b.take(2, "g", nil, cancel); ok {
			b.give(took)
		}
	}, func() {
		took, ok := b.take(1, "g", nil, nil)
		require.True(t, ok)
		b.give(took)
	}, func() {
		close(cancel)
		b.give(2)
	})
	require.Equal(t, 2, b.left)
}

// queueWhileResting: what is queued is written, though the outbox was about to wait.
func queueWhileResting(t *testing.T, together func(...func())) {
	c := idleConn()
	ended := make(chan error, 1)
	go func() { ended <- c.out.run() }()
	together(func() {
		for range 2 {
			require.True(t, c.out.offer(newFrame(kindCancel, &cancelHead{ID: 1}, nil)))
			for c.out.capacity.left < c.out.capacity.size { // all is given back when it was written
				time.Sleep(time.Second)
			}
		}
	})
	c.fail(ErrClosed)
	require.NoError(t, <-ended)
}

// countWhileEnding: an answer to a connection that has ended holds no memory.
func countWhileEnding(t *testing.T, together func(...func())) {
	s := NewServer(ServerOptions{Handler: served{}})
	c := newServerConn(s, sink{})
	together(func() {
		c.reply(newCall(c, &requestHead{ID: 1, Verb: VerbStatus}), nil, nil)
	}, func() {
		require.NoError(t, c.out.write(c.out.swap(nil)))
		c.fail(ErrClosed)
	})
	require.Zero(t, s.opts.Budget.Stats().Used["requests"])
}

// served counts what it handles.
type served struct{ calls chan uint64 }

func (h served) Handle(_ context.Context, call *Call) (Message, error) {
	h.calls <- call.id
	return &Empty{}, nil
}

// serveWhileClosing: each call is served once, and all goroutines end.
func serveWhileClosing(t *testing.T, together func(...func())) {
	h := served{make(chan uint64, 2)}
	s := NewServer(ServerOptions{Handler: h})
	c := newServerConn(s, sink{})
	begin := func(id uint64) {
		call := newCall(c, &requestHead{ID: id, Verb: VerbStatus})
		refusal, err := c.admit(call)
		require.NoError(t, err)
		require.Nil(t, refusal)
		s.workers.serve(call)
	}
	together(func() {
		begin(1)
		begin(2)
		c.handlers.Wait()
	}, s.workers.close)
	s.workers.close()
	require.ElementsMatch(t, []uint64{1, 2}, []uint64{<-h.calls, <-h.calls})
	c.fail(ErrClosed)
}

// grantWhileAwaited: a stream that was granted a part goes on.
func grantWhileAwaited(t *testing.T, together func(...func())) {
	c := newServerConn(NewServer(ServerOptions{Handler: served{}}), sink{})
	call := newCall(c, &requestHead{ID: 1, Verb: VerbLogFollow})
	together(func() {
		for range 2 {
			require.NoError(t, call.Await(t.Context()))
			call.mu.Lock()
			call.credit--
			call.mu.Unlock()
		}
	}, func() {
		call.grant(1)
		call.grant(1)
	})
	c.fail(ErrClosed)
}

// cancelWhileKept: a handler that keeps a stream is woken when its client has left, so that it can
// end the stream.
func cancelWhileKept(t *testing.T, together func(...func())) {
	c := newServerConn(NewServer(ServerOptions{Handler: served{}}), sink{})
	call := newCall(c, &requestHead{ID: 1, Verb: VerbLogFollow})
	refusal, err := c.admit(call)
	require.NoError(t, err)
	require.Nil(t, refusal)
	woken := make(chan struct{}, 2)
	together(func() { call.Keep(func() { woken <- struct{}{} }) }, func() { c.cancelCall(1) })
	require.NotEmpty(t, woken)
	call.End(nil)
	c.handlers.Wait()
	c.fail(ErrClosed)
}

// pipes is a listener whose connections are in memory.
type pipes struct {
	conns chan net.Conn
	once  *sync.Once
	ended chan struct{}
}

func (p pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.ended:
		return nil, net.ErrClosed
	}
}

func (p pipes) Close() error {
	p.once.Do(func() { close(p.ended) })
	return nil
}

func (p pipes) Addr() net.Addr { return &net.UnixAddr{Name: "memory"} }

func (p pipes) dial(context.Context, string) (net.Conn, error) {
	here, there := net.Pipe()
	select {
	case p.conns <- there:
		return here, nil
	case <-p.ended:
		return nil, net.ErrClosed
	}
}

// echo answers with the key that was asked for.
type echo struct{}

func (echo) Handle(_ context.Context, call *Call) (Message, error) {
	var args GetArgs
	if err := call.Decode(&args); err != nil {
		return nil, err
	}
	return &GetResult{Found: true, GetResult: model.GetResult{Item: model.Item{Key: args.Key}}}, nil
}

// closeWhileAsked: each call gets its own answer or an error, and the node closes.
func closeWhileAsked(t *testing.T, together func(...func())) {
	s := NewServer(ServerOptions{Cluster: "c", Node: "n1", Handler: echo{}})
	p := pipes{make(chan net.Conn), &sync.Once{}, make(chan struct{})}
	stopped := make(chan error, 1)
	go func() { stopped <- s.Serve(p) }()
	c, err := Dial(t.Context(), "n1", ConnOptions{Dial: p.dial})
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	ask := func(ctx context.Context, who string) func() {
		return func() {
			for i := range 2 {
				key := fmt.Sprint(who, i)
				var result GetResult
				if err := c.Call(ctx, "kv", VerbGet, &GetArgs{Key: []byte(key)}, &result); err == nil {
					require.Equal(t, key, string(result.Item.Key))
				}
			}
		}
	}
	together(ask(t.Context(), "a"), ask(ctx, "b"), cancel, func() { require.NoError(t, s.Shutdown(t.Context())) })
	require.NoError(t, c.Close())
	require.ErrorIs(t, <-stopped, ErrClosed)
}
