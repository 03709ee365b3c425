package rpc_test

import (
	"bytes"
	"context"
	"net"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/wire"
)

func within(c *rpc.Conn, limit time.Duration, value string) error {
	return c.CallWithin(context.Background(), limit, "g", rpc.VerbPut, &rpc.PutArgs{Value: []byte(value)}, &rpc.PutResult{})
}

// Calls with limits of their own end when these have passed, in whatever order they began; the node
// is told how long they are, and the connection goes on.
func TestACallEndsWithItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, l := newGate(), newPipes()
		c := serve(t, l, rpc.ServerOptions{Handler: g}).dial(rpc.ConnOptions{Dial: l.dial})
		var wg sync.WaitGroup
		for _, limit := range []time.Duration{40, 5, 20, time.Hour / time.Millisecond, 10, 30} {
			limit *= time.Millisecond
			wg.Go(func() {
				began := time.Now()
				err := within(c, limit, limit.String())
				switch took := time.Since(began); {
				case limit == time.Hour:
					assert.NoError(t, err)
				case rpc.IsSent(err):
					assert.ErrorIs(t, err, context.DeadlineExceeded)
					assert.GreaterOrEqual(t, took, limit)
				default: // The node was faster to notice, as it should be.
					assert.Equal(t, rpc.CodeTimeout, code(err), "%v", err)
				}
			})
		}
		for gone := 0; gone < 5; {
			if strings.HasPrefix(await(t, g.came), "gone:") {
				gone++
			}
		}
		close(g.door(time.Hour.String()))
		wg.Wait()
		_, err := put(c, time.Hour.String())
		require.NoError(t, err)
	})
}

// A call that is queued behind others ends with its timeout or its context, and was not sent.
func TestACallThatWaitsForRoomCanEnd(t *testing.T) {
	p := listen(t, rpc.ServerOptions{})
	s := &stuck{blocked: make(chan struct{}), release: make(chan struct{})}
	c := p.dial(rpc.ConnOptions{MaxQueueBytes: 1, Dial: func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
		s.Conn = conn
		return s, err
	}})
	first := make(chan error, 1)
	go func() { first <- within(c, time.Hour, "first") }()
	await(t, s.blocked)
	err := within(c, 5*time.Millisecond, "second")
	require.ErrorIs(t, err, context.DeadlineExceeded)
	require.False(t, rpc.IsSent(err))
	ctx, cancel := context.WithCancel(context.Background())
	time.AfterFunc(5*time.Millisecond, cancel)
	err = c.CallWithin(ctx, time.Hour, "g", rpc.VerbPut, &rpc.PutArgs{}, &rpc.PutResult{})
	require.ErrorIs(t, err, context.Canceled)
	require.False(t, rpc.IsSent(err))
	close(s.release)
	require.NoError(t, await(t, first))
	require.NoError(t, within(c, time.Hour, "third"))
}

// All waiting calls, including streams, fail when their connection breaks.
func TestAConnectionThatBreaksEndsAllCalls(t *testing.T) {
	g := newGate()
	p := listen(t, rpc.ServerOptions{Handler: handlerFunc(func(ctx context.Context, call *rpc.Call) (rpc.Message, error) {
		if call.Verb == rpc.VerbLogFollow {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		return g.Handle(ctx, call)
	})})
	c := p.dial(rpc.ConnOptions{})
	const calls = 100
	failed := make(chan error, calls+1)
	for i := range calls {
		go func() { failed <- within(c, time.Duration(i%2)*time.Hour, "x") }()
	}
	s := follow(t, c)
	go func() { failed <- s.Next(context.Background(), &rpc.LogPart{}) }()
	for range calls {
		await(t, g.came)
	}
	require.NoError(t, p.server.Close())
	for range calls + 1 {
		require.True(t, rpc.IsSent(await(t, failed)))
	}
}

// A node may see to it that a request's time has passed though its client doesn't say so, and
// whatever came before or after it.
func TestTheNodeWatchesTheTime(t *testing.T) {
	p := listen(t, rpc.ServerOptions{Handler: newGate()})
	conn := dialRaw(t, p.address)
	w := wire.NewWriter(conn, wire.Limits{})
	require.NoError(t, w.Append(1, true, plainHello(t)))
	for id, millis := range []int{1 << 30, 30, 1, 20, 10} {
		require.NoError(t, w.Append(3, true, msgpackOf(t, []any{id, uint8(rpc.VerbPut), millis, "g", 0}), msgpackOf(t, []any{})))
	}
	require.NoError(t, w.Flush())
	r := wire.NewReader(conn, wire.Limits{})
	_, err := r.Next()
	require.NoError(t, err)
	answered := map[byte]bool{}
	for range 4 {
		f, err := r.Next()
		require.NoError(t, err)
		require.Equal(t, byte(rpc.CodeTimeout), f.Head[2])
		answered[f.Head[1]] = true
	}
	require.Equal(t, map[byte]bool{1: true, 2: true, 3: true, 4: true}, answered)
}

// A node that guesses the numbers of requests may answer one that has not left yet. That does not
// confuse the calls after it.
func TestAnAnswerBeforeItsRequest(t *testing.T) {
	ours, theirs := net.Pipe()
	defer theirs.Close()
	r, w := wire.NewReader(theirs, wire.Limits{}), wire.NewWriter(theirs, wire.Limits{})
	answer := func(id int) {
		require.NoError(t, w.Append(4, true, msgpackOf(t, []any{id, 0, false}), msgpackOf(t, []any{id})))
		require.NoError(t, w.Flush())
	}
	met := make(chan error, 1)
	go func() {
		_, err := r.Next()
		w.Append(2, true, msgpackOf(t, []any{1, "c", "n1", ""}))
		w.Flush()
		met <- err
	}()
	c, err := rpc.Dial(context.Background(), "", rpc.ConnOptions{
		Dial: func(context.Context, string) (net.Conn, error) { return ours, nil },
	})
	require.NoError(t, err)
	defer c.Close()
	require.NoError(t, await(t, met))
	done := make(chan uint64, 3)
	ask := func() {
		n, _ := put(c, "x")
		done <- n
	}
	go ask() // Its request stays in the write, because the other side does not read.
	_, err = theirs.Read(make([]byte, 1))
	require.NoError(t, err)
	go ask()
	for len(done) == 0 { // Answers are dropped until the call is registered.
		answer(2)
		runtime.Gosched()
	}
	require.Equal(t, uint64(2), await(t, done))
	go ask()
	rest := make(chan struct{})
	go func() {
		defer close(rest)
		var all bytes.Buffer
		all.WriteByte('L') // read above
		for buf := make([]byte, 1<<10); bytes.Count(all.Bytes(), []byte("LW")) < 3; {
			n, err := theirs.Read(buf)
			if err != nil {
				return
			}
			all.Write(buf[:n])
		}
		answer(1)
		answer(3)
	}()
	require.ElementsMatch(t, []uint64{1, 3}, []uint64{await(t, done), await(t, done)})
	await(t, rest)
}

// What a handler derives from a request's context ends with it.
func TestARequestsContextIsLikeAnyOther(t *testing.T) {
	type key struct{}
	came, ended := make(chan time.Time, 1), make(chan error, 1)
	p := listen(t, rpc.ServerOptions{Handler: handlerFunc(func(ctx context.Context, _ *rpc.Call) (rpc.Message, error) {
		below, cancel := context.WithTimeout(context.WithValue(ctx, key{}, 1), 2*time.Hour)
		defer cancel()
		by, _ := below.Deadline()
		came <- by
		<-below.Done()
		ended <- below.Err()
		return nil, below.Err()
	})})
	c := p.dial(rpc.ConnOptions{})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() {
		done <- c.CallWithin(ctx, time.Hour, "g", rpc.VerbPut, &rpc.PutArgs{}, &rpc.PutResult{})
	}()
	require.Less(t, time.Until(await(t, came)), time.Hour, "the client's time")
	cancel()
	require.ErrorIs(t, await(t, ended), context.Canceled)
	require.ErrorIs(t, await(t, done), context.Canceled)
}

func TestIdleWorkersEndWithTheServer(t *testing.T) {
	p := listen(t, rpc.ServerOptions{})
	c := p.dial(rpc.ConnOptions{})
	var wg sync.WaitGroup
	for range 100 {
		wg.Go(func() { put(c, "x") })
	}
	wg.Wait()
	hasWorkers := func() bool {
		stacks := make([]byte, 1<<20)
		return strings.Contains(string(stacks[:runtime.Stack(stacks, true)]), "rpc.(*workerPool).serve.func")
	}
	require.True(t, hasWorkers())
	require.NoError(t, c.Close())
	require.NoError(t, p.server.Close())
	require.False(t, hasWorkers())
}
