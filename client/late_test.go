package client_test

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// TestNothingIsSentAfterTheTime: a call that has no time left ends without having been sent, so
// that its outcome is known.
func TestNothingIsSentAfterTheTime(t *testing.T) {
	t.Parallel()
	n := newNode(t, "a", hang)
	c := newClient(t, func(o *client.Options) { o.RetryTimeout = time.Nanosecond }, n)
	client.SetRetryDefault(c, 0) // On a coarse clock, as on Windows, a nanosecond lasts until the next tick.
	for range 2000 {             // the first ones only connect
		_, err := c.Put(context.Background(), []byte("k"), []byte("v"))
		require.NotErrorIs(t, err, client.ErrUncertain)
	}
	require.Zero(t, n.count())
}

// lost is a connection that leads nowhere from some moment on, and no packet says so.
type lost struct {
	net.Conn
	from <-chan struct{}
	once sync.Once
	gone chan struct{}
}

func (l *lost) Write(b []byte) (int, error) {
	select {
	case <-l.from:
		return len(b), nil
	default:
		return l.Conn.Write(b)
	}
}

func (l *lost) Read(b []byte) (int, error) {
	n, err := l.Conn.Read(b)
	select {
	case <-l.from:
		<-l.gone
		return 0, net.ErrClosed
	default:
		return n, err
	}
}

func (l *lost) Close() error {
	l.once.Do(func() { close(l.gone) })
	return l.Conn.Close()
}

// TestADeadConnectionIsLeft: a node answers in time, whatever it answers. Where nothing comes, the
// next attempt is made by another connection.
func TestADeadConnectionIsLeft(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newPipeNode(t, "a", give(&rpc.PutResult{}))
		from := make(chan struct{})
		dials := 0
		c := newClient(t, func(o *client.Options) {
			o.AttemptTimeout = 400 * time.Millisecond
			o.Dial = func(ctx context.Context, address string) (net.Conn, error) {
				conn, err := dialPipe(ctx, address)
				if dials++; dials == 1 && err == nil {
					return &lost{Conn: conn, from: from, gone: make(chan struct{})}, nil
				}
				return conn, err
			}
		}, n)
		_, err := c.Put(ctx, key, value)
		require.NoError(t, err)
		close(from)
		for err = client.ErrUncertain; errors.Is(err, client.ErrUncertain); {
			_, err = c.Put(ctx, key, value)
		}
		require.NoError(t, err)
		require.Equal(t, 2, dials)
	})
}

// TestAFollowerLeavesADeadConnection: nodes send something from time to time, even where the log
// has nothing new.
func TestAFollowerLeavesADeadConnection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newPipeNode(t, "a", hang)
		c := newClient(t, nil, n)
		client.SetQuiet(c, 20*time.Millisecond)
		f := c.Log("log").Follow(client.FollowOptions{})
		defer f.Close()
		short, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		go func() {
			for {
				n.mu.Lock()
				conns := len(n.conns)
				n.mu.Unlock()
				if conns > 1 {
					cancel()
					return
				}
				time.Sleep(time.Millisecond)
			}
		}()
		_, err := f.Next(short)
		require.ErrorIs(t, err, context.Canceled)
	})
}

// TestWhoGivesUpHasNotAskedAll: what one replica has removed another may have, and a caller that
// does not wait for that has not learned that it is gone.
func TestWhoGivesUpHasNotAskedAll(t *testing.T) {
	t.Parallel()
	removed := fail(rpc.Error{Code: rpc.CodeCompacted, First: 8})
	late, early := newNode(t, "late", removed), newNode(t, "early", logUpTo(6, hang))
	connect := make(chan struct{})
	c := newClient(t, func(o *client.Options) {
		o.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			if address == early.address {
				<-connect
			}
			return (&net.Dialer{}).DialContext(ctx, "tcp", address)
		}
	}, late, early)
	f := c.Log("log").Follow(client.FollowOptions{AllKinds: true})
	defer f.Close()
	for range 3 {
		short, cancel := context.WithTimeout(ctx, 10*time.Millisecond)
		_, err := f.Next(short)
		cancel()
		require.ErrorIs(t, err, context.DeadlineExceeded)
	}
	close(connect)
	r, err := f.Next(ctx)
	require.NoError(t, err)
	require.Equal(t, model.Index(1), r.Index)

	early.do(hang)
	require.ErrorIs(t, abandoned(t, early, 1, func(ctx context.Context) error {
		_, err := c.Log("log").Get(ctx, 1)
		return err
	}), context.Canceled)
	early.do(code(rpc.CodeBusy), give(&rpc.Record{Index: 1}))
	_, err = c.Log("log").Get(ctx, 1)
	require.NoError(t, err, "who is busy is asked again")
}
