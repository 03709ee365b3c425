package rpc_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/wire"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// code returns the code of an error answer.
func code(err error) rpc.Code {
	var e *rpc.Error
	if errors.As(err, &e) {
		return e.Code
	}
	return rpc.CodeOK
}

func TestTransactionsCountWhatTheyBecome(t *testing.T) {
	var served atomic.Int32
	p := listen(t, rpc.ServerOptions{Handler: handlerFunc(func(context.Context, *rpc.Call) (rpc.Message, error) {
		served.Add(1)
		return &rpc.TxnResult{}, nil
	})})
	c := p.dial(rpc.ConnOptions{})
	txn := func(n int) error {
		args := rpc.TxnArgs{Txn: model.Txn{
			Compares: make([]model.Compare, n), Success: make([]model.Op, n), Failure: make([]model.Op, n),
		}}
		return c.Call(context.Background(), "g", rpc.VerbTxn, &args, &rpc.TxnResult{})
	}
	require.NoError(t, txn(1<<14), "as many as a transaction may have")
	require.Equal(t, rpc.CodeTooLarge, code(txn(1<<15)))
	require.Equal(t, int32(1), served.Load(), "it was refused before anybody decoded it")
	require.NoError(t, txn(1), "the connection goes on")
}

func TestBatchesCountWhatTheyBecome(t *testing.T) {
	p := listen(t, rpc.ServerOptions{
		Handler:         handlerFunc(func(context.Context, *rpc.Call) (rpc.Message, error) { return &rpc.AppendBatchResult{}, nil }),
		MaxDecodedBytes: 1000 * rpc.ElementBytes,
	})
	c := p.dial(rpc.ConnOptions{})
	batch := func(n int) rpc.Code {
		return code(c.Call(context.Background(), "g", rpc.VerbAppendBatch,
			&rpc.AppendBatchArgs{Bodies: make([]rpc.EntryBody, n)}, &rpc.AppendBatchResult{}))
	}
	require.Equal(t, rpc.CodeOK, batch(900))
	require.Equal(t, rpc.CodeTooLarge, batch(1000))
}

func TestRequestsOfAllConnectionsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, l, memory := newGate(), newPipes(), budget.New(3<<20)
		p := serve(t, l, rpc.ServerOptions{Handler: g, Budget: memory})
		first, second := p.dial(rpc.ConnOptions{Dial: l.dial}), p.dial(rpc.ConnOptions{Dial: l.dial})
		long, other := strings.Repeat("a", 160<<10), strings.Repeat("b", 160<<10)
		close(g.door(other))
		close(g.door("x"))
		done := make(chan error, 1)
		go func() {
			_, err := put(first, long)
			done <- err
		}()
		require.Equal(t, long, await(t, g.came))
		_, err := put(second, other)
		require.Equal(t, rpc.CodeBusy, code(err), "%v", err)
		require.ErrorContains(t, err, "memory budget")
		_, err = put(second, "x")
		require.NoError(t, err, "there is room for this, and the connection is as it was")
		close(g.door(long))
		require.NoError(t, await(t, done))
		_, err = put(second, other)
		require.NoError(t, err)
		requireUnused(t, memory)
	})
}

// requireUnused waits until nothing is reserved.
func requireUnused(t *testing.T, memory *budget.Budget) {
	t.Helper()
	require.Eventually(t, func() bool {
		used := memory.Stats().Used
		return used["requests"]+used["answers"]+used["streams"]+used["waiting"]+used["stalled"] == 0
	}, patience, time.Millisecond)
}

// pipes is a listener whose connections hold nothing: what is written waits until it is read.
type pipes struct {
	conns chan net.Conn
	once  sync.Once
	stop  chan struct{}
}

func newPipes() *pipes { return &pipes{conns: make(chan net.Conn), stop: make(chan struct{})} }

func (p *pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.stop:
		return nil, net.ErrClosed
	}
}

func (p *pipes) Close() error {
	p.once.Do(func() { close(p.stop) })
	return nil
}

func (p *pipes) Addr() net.Addr { return &net.UnixAddr{Name: "pipe", Net: "unix"} }

func (p *pipes) dial(ctx context.Context, _ string) (net.Conn, error) {
	ours, theirs := net.Pipe()
	select {
	case p.conns <- theirs:
		return ours, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// largeAnswers answers with 400 KiB: gets as the store does, and swaps without reserving them.
func largeAnswers(ctx context.Context, call *rpc.Call) (rpc.Message, error) {
	const size = 400 << 10
	switch call.Verb {
	case rpc.VerbGet:
		hold := budget.From(ctx)
		return budget.Read(ctx, hold, func() (rpc.Message, error) {
			if !hold.Charge(1, size) {
				return nil, nil
			}
			return &rpc.GetResult{Found: true, GetResult: model.GetResult{Item: model.Item{Value: make([]byte, size)}}}, nil
		})
	case rpc.VerbSwap:
		return &rpc.SwapResult{Found: true, Current: model.Item{Value: make([]byte, size)}}, nil
	}
	return &rpc.PutResult{}, nil
}

// askWithoutReading opens a connection that sends requests and reads no answer.
func askWithoutReading(t *testing.T, l *pipes, verb rpc.Verb, requests int) net.Conn {
	w, conn := introduced(t, l)
	for id := range requests {
		require.NoError(t, w.Append(3, true, msgpackOf(t, []any{id, verb, 0, "g", 0}), msgpackOf(t, []any{[]byte("k")})))
	}
	require.NoError(t, w.Flush())
	synctest.Wait()
	return conn
}

func TestClientsThatDoNotReadCannotStarveOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, memory := newPipes(), budget.New(8<<20)
		p := serve(t, l, rpc.ServerOptions{Budget: memory, Handler: handlerFunc(largeAnswers)})
		var slow []net.Conn
		for range 20 {
			slow = append(slow, askWithoutReading(t, l, rpc.VerbGet, 4))
		}
		require.InDelta(t, 5<<20, memory.Stats().Used["answers"], 1<<20)

		c, start := p.dial(rpc.ConnOptions{Dial: l.dial}), time.Now()
		_, err := put(c, "x")
		require.NoError(t, err)
		require.Zero(t, time.Since(start), "a small request does not wait")
		require.NoError(t, c.Call(t.Context(), "g", rpc.VerbGet, &rpc.GetArgs{}, &rpc.GetResult{}))
		require.Less(t, time.Since(start), 4*time.Second)
		require.NotZero(t, memory.Stats().Evictions)
		for _, conn := range slow {
			conn.Close()
		}
		requireUnused(t, memory)
	})
}

// An answer that is dropped is counted as what its client is told instead.
func TestALargeAnswerOfAWriteWithoutMemoryIsUncertain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, answered := newPipes(), make(chan rpc.Code, 20)
		count := func(_ rpc.Verb, code rpc.Code) { answered <- code }
		serve(t, l, rpc.ServerOptions{Budget: budget.New(3 << 20), Answered: count, Handler: handlerFunc(largeAnswers)})
		askWithoutReading(t, l, rpc.VerbSwap, 20)
		counts := map[rpc.Code]int{}
		for range 20 {
			counts[await(t, answered)]++
		}
		require.Equal(t, map[rpc.Code]int{rpc.CodeOK: 2, rpc.CodeUncertain: 18}, counts)
	})
}

// introduced is a connection of a client that has said hello, and reads nothing more.
func introduced(t *testing.T, l *pipes) (*wire.Writer, net.Conn) {
	conn, err := l.dial(t.Context(), "")
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	w := wire.NewWriter(conn, wire.Limits{})
	require.NoError(t, w.Append(1, true, plainHello(t)))
	require.NoError(t, w.Flush())
	_, err = wire.NewReader(conn, wire.Limits{}).Next()
	require.NoError(t, err)
	return w, conn
}

// A request with many answers stays for long, so it has to be short. One with a list
// counts what that becomes.
func TestWhatStaysIsShort(t *testing.T) {
	memory := budget.New(0)
	p := listen(t, rpc.ServerOptions{Budget: memory, Handler: handlerFunc(func(ctx context.Context, _ *rpc.Call) (rpc.Message, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	})})
	conn := dialRaw(t, p.address)
	w, r := wire.NewWriter(conn, wire.Limits{}), wire.NewReader(conn, wire.Limits{})
	require.NoError(t, w.Append(1, true, plainHello(t)))
	require.NoError(t, w.Append(3, true, msgpackOf(t, []any{7, rpc.VerbLogFollow, 0, "g", 8}),
		msgpackOf(t, []any{1, make([]byte, 10000)})))
	require.NoError(t, w.Flush())
	_, err := r.Next()
	require.NoError(t, err)
	answer, err := r.Next()
	require.NoError(t, err)
	require.Contains(t, string(answer.Body), "expected at most 9216 bytes")

	c := p.dial(rpc.ConnOptions{})
	args := rpc.ChangeArgs{Changes: make([]rpc.MemberChange, 1000)}
	ctx, cancel := context.WithCancel(context.Background())
	go c.Call(ctx, "g", rpc.VerbChange, &args, &rpc.Empty{})
	require.Eventually(t, func() bool { return memory.Stats().Used["requests"] > 1000*rpc.ElementBytes }, patience, time.Millisecond)
	cancel()
	requireUnused(t, memory)
}

func TestIdleConnectionsAreClosed(t *testing.T) {
	g := newGate()
	p := listen(t, rpc.ServerOptions{Handler: g, LingerTimeout: 10 * time.Millisecond})
	busy, idle, talking := p.dial(rpc.ConnOptions{}), p.dial(rpc.ConnOptions{}), p.dial(rpc.ConnOptions{})
	half := dialRaw(t, p.address)
	w := wire.NewWriter(half, wire.Limits{})
	require.NoError(t, w.Append(1, true, plainHello(t)))
	require.NoError(t, w.Flush())
	reader := wire.NewReader(half, wire.Limits{})
	_, err := reader.Next()
	require.NoError(t, err)
	_, err = half.Write([]byte("LW")) // a frame that goes no further
	require.NoError(t, err)
	done := make(chan error, 1)
	go func() {
		_, err := put(busy, "waits")
		done <- err
	}()
	require.Equal(t, "waits", await(t, g.came))
	close(g.door("x"))

	look := rpc.IdleLook(p.server)
	for i := range rpc.IdleLooks {
		require.True(t, idle.Usable(), "look %d", i)
		_, err := put(talking, "x")
		require.NoError(t, err)
		look()
	}
	await(t, idle.Done())
	bye, err := reader.Next()
	require.NoError(t, err)
	require.Equal(t, uint8(7), bye.Kind)
	_, err = reader.Next()
	require.Error(t, err, "who does not leave is hung up on")
	require.True(t, busy.Usable())
	close(g.door("waits"))
	require.NoError(t, await(t, done))
	_, err = put(talking, "x")
	require.NoError(t, err)
}

// pausingListener accepts connections that wait after each write until resume is closed.
type pausingListener struct {
	net.Listener
	resume chan struct{}
}

func (l pausingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return pausingConn{conn, l.resume}, nil
}

type pausingConn struct {
	net.Conn
	resume chan struct{}
}

func (c pausingConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	<-c.resume
	return n, err
}

// SetDeadline ignores the end of the handshake's deadline, as if that had come before the drain.
func (c pausingConn) SetDeadline(t time.Time) error {
	if t.IsZero() {
		return nil
	}
	return c.Conn.SetDeadline(t)
}

// A client that has its welcome may send a write. Without a goodbye its outcome would be unknown.
func TestAConnectionDrainedRightAfterItsWelcomeGetsAGoodbye(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	resume := make(chan struct{})
	p := serve(t, pausingListener{l, resume}, rpc.ServerOptions{})
	conn := dialRaw(t, p.address)
	w := wire.NewWriter(conn, wire.Limits{})
	require.NoError(t, w.Append(1, true, plainHello(t)))
	require.NoError(t, w.Flush())
	reader := wire.NewReader(conn, wire.Limits{})
	_, err = reader.Next()
	require.NoError(t, err)

	look := rpc.IdleLook(p.server)
	for range rpc.IdleLooks {
		look()
	}
	require.NoError(t, w.Append(3, true, msgpackOf(t, []any{1, int(rpc.VerbPut), 0, "g", 0})))
	require.NoError(t, w.Flush())
	close(resume)
	for _, kind := range []uint8{7, 4} { // the goodbye, and the refusal of the write
		f, err := reader.Next()
		require.NoError(t, err)
		require.Equal(t, kind, f.Kind)
	}
}

func TestLongBodiesHaveToArrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, memory := newPipes(), budget.New(0)
		serve(t, l, rpc.ServerOptions{Budget: memory, BodyTimeout: 10 * time.Millisecond})
		conn, err := l.dial(t.Context(), "")
		require.NoError(t, err)
		defer conn.Close()
		require.NoError(t, conn.SetDeadline(time.Now().Add(time.Second)))
		w := wire.NewWriter(conn, wire.Limits{})
		require.NoError(t, w.Append(1, true, plainHello(t)))
		require.NoError(t, w.Flush())
		reader := wire.NewReader(conn, wire.Limits{})
		_, err = reader.Next() // the welcome
		require.NoError(t, err)
		var frame bytes.Buffer
		w = wire.NewWriter(&frame, wire.Limits{})
		require.NoError(t, w.Append(3, true, msgpackOf(t, []any{1, 1, 0, "g", 0}), make([]byte, 512<<10)))
		require.NoError(t, w.Flush())
		_, err = conn.Write(frame.Bytes()[:256<<10])
		require.NoError(t, err)
		_, err = reader.Next()
		require.Error(t, err)
		require.NotErrorIs(t, err, os.ErrDeadlineExceeded, "the node hung up, not the test")
		requireUnused(t, memory)
	})
}

// linesWith is how many lines of a log have all of these words.
func linesWith(log *journal, words ...string) (n int) {
lines:
	for line := range strings.Lines(log.String()) {
		for _, w := range words {
			if !strings.Contains(line, w) {
				continue lines
			}
		}
		n++
	}
	return n
}

func TestRubbishIsWarnedOfOnce(t *testing.T) {
	var log journal
	p := listen(t, rpc.ServerOptions{Log: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))})
	for range 3 {
		conn := dialRaw(t, p.address)
		_, err := conn.Write([]byte("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"))
		require.NoError(t, err)
		_, err = conn.Read(make([]byte, 1))
		require.Error(t, err)
	}
	require.Eventually(t, func() bool { return linesWith(&log, "violates the protocol") == 3 }, patience, time.Millisecond)
	require.Equal(t, 1, linesWith(&log, "level=WARN", "violates the protocol", "127.0.0.1"))
}

func TestConnectionsBeyondTheRefusedAreWarnedOf(t *testing.T) {
	var log journal
	p := listen(t, rpc.ServerOptions{MaxConns: 1, Log: slog.New(slog.NewTextHandler(&log, nil))})
	for range 2 {
		conn := dialRaw(t, p.address) // says nothing
		_, err := conn.Write([]byte("L"))
		require.NoError(t, err)
	}
	_, err := dialRaw(t, p.address).Read(make([]byte, 1))
	require.Error(t, err)
	require.Eventually(t, func() bool { return linesWith(&log, "level=WARN", "closed at once") == 1 }, patience, time.Millisecond)
}

// TestAFrameWithoutABodyToReadIsPassedOver: what a refused request carries does not confuse what
// follows.
func TestAFrameWithoutABodyToReadIsPassedOver(t *testing.T) {
	p := listen(t, rpc.ServerOptions{})
	conn := dialRaw(t, p.address)
	w := wire.NewWriter(conn, wire.Limits{})
	for _, f := range []wire.Frame{
		{Kind: 1, Head: plainHello(t)},
		{Kind: 6, Head: msgpackOf(t, []any{9}), Body: binary.BigEndian.AppendUint64(nil, 1)},
		{Kind: 3, Head: msgpackOf(t, []any{1, 6, 0, "g", 0}), Body: msgpackOf(t, []any{5})},
	} {
		require.NoError(t, w.Append(f.Kind, true, f.Head, f.Body))
	}
	require.NoError(t, w.Flush())
	r := wire.NewReader(conn, wire.Limits{})
	for _, kind := range []uint8{2, 4} {
		f, err := r.Next()
		require.NoError(t, err)
		require.Equal(t, kind, f.Kind)
	}
}
