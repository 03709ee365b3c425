package conformance_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/harness/behind"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/server"
)

// clientOf returns a client whose streams begin at the first node.
func clientOf(c *behind.Cluster) *client.Client {
	return c.ClientWith(client.Options{ReadFrom: client.Any})
}

// unready returns what /readyz says against a node, or "" if it is ready.
func unready(s *server.Server) string {
	answer := httptest.NewRecorder()
	s.Admin().ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/readyz", nil))
	if answer.Code == http.StatusOK {
		return ""
	}
	return answer.Body.String()
}

func TestANodeThatIsBehindIsNotReady(t *testing.T) {
	behind.Each(t, func(t *testing.T, c *behind.Cluster, f behind.Fault) {
		s := server.Of(c.Host(0))
		time.Sleep(time.Second)
		require.Empty(t, unready(s))
		f.Begin(c)
		c.Write("missed")
		time.Sleep(4 * time.Second)
		require.Contains(t, unready(s), "group kv ")
		if c.Repair(); !f.Permanent {
			time.Sleep(10 * time.Second)
			require.Empty(t, unready(s))
		}
	})
}

// Watches, log followers and lock waiters continue at another node, and lose or repeat nothing.
func TestStreamsLeaveANodeThatIsBehind(t *testing.T) {
	behind.Each(t, func(t *testing.T, c *behind.Cluster, f behind.Fault) {
		time.Sleep(time.Second)
		ctx := t.Context()
		var revision, index atomic.Uint64 // the last ones received
		watch := clientOf(c).Watch(ctx, client.WatchOptions{Revision: 1})
		go func() {
			for batch := range watch {
				for _, e := range batch.Events { // each revision of this test has one event
					if want := revision.Add(1); uint64(e.Item.ModRevision) != want {
						t.Errorf("expected revision %d, found %d", want, e.Item.ModRevision)
					}
				}
			}
		}()
		follower := clientOf(c).Log("log").Follow(client.FollowOptions{AllKinds: true})
		go func() {
			defer follower.Close()
			for r, err := follower.Next(ctx); err == nil; r, err = follower.Next(ctx) {
				if want := index.Add(1); uint64(r.Index) != want {
					t.Errorf("expected entry %d, found %d", want, r.Index)
				}
			}
		}()
		holder := coord.NewMutex(sessionOn(t, c.Store(1)), "job")
		_, err := holder.Lock(ctx)
		require.NoError(t, err)
		waiter, locked := coord.NewMutex(sessionOn(t, clientOf(c)), "job"), make(chan error, 1)
		go func() {
			_, err := waiter.Lock(ctx)
			locked <- err
		}()
		time.Sleep(time.Second)

		f.Begin(c)
		c.Write("missed")
		require.NoError(t, holder.Unlock(ctx))
		time.Sleep(6 * time.Second)
		status, err := c.Store(1).Status(ctx)
		require.NoError(t, err)
		require.EqualValues(t, status.Revision, revision.Load(), "the watch")
		require.EqualValues(t, c.Host(1).Group("log").Applied(), index.Load(), "the log follower")
		require.Len(t, locked, 1, "the lock waiter")
		require.NoError(t, <-locked)
		c.Repair()
	})
}

// The loop over a watch may begin long after the call.
func TestARemoteWatchKeepsNoSliceOfItsCaller(t *testing.T) {
	behind.Fault{Name: "healthy"}.Run(t, func(t *testing.T, c *behind.Cluster, _ behind.Fault) {
		time.Sleep(time.Second)
		prefix := []byte("jobs/")
		watch := clientOf(c).Watch(t.Context(), client.WatchOptions{Prefix: prefix})
		copy(prefix, "mail/")
		c.Write("jobs/1")
		c.Write("mail/1")
		for batch, err := range watch {
			require.NoError(t, err)
			require.Equal(t, "jobs/1", string(batch.Events[0].Item.Key))
			break
		}
	})
}

func sessionOn(t *testing.T, store coord.Store) *coord.Session {
	session, err := coord.NewSession(t.Context(), store, coord.SessionOptions{TTL: time.Hour})
	require.NoError(t, err)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = session.Close(ctx) // Its node may be out of service.
	})
	return session
}

// Neither idleness nor a fault that passes within two seconds ends a stream.
func TestStreamsStayDuringAHiccup(t *testing.T) {
	for _, f := range behind.Faults {
		if f.Permanent || f.Name == "full leader" { // the latter takes longer than a hiccup to begin
			continue
		}
		f.Run(t, func(t *testing.T, c *behind.Cluster, f behind.Fault) {
			s := server.Of(c.Host(0))
			time.Sleep(time.Second)
			conn := dialFirst(t, c)
			ended := streamsAt(t, conn)
			time.Sleep(10 * time.Second)
			require.Empty(t, unready(s))
			time.AfterFunc(2*time.Second, c.Repair)
			f.Begin(c)
			c.Write("late")
			time.Sleep(10 * time.Second)
			select {
			case err := <-ended:
				t.Fatal(err)
			default:
			}
		})
	}
}

func dialFirst(t *testing.T, c *behind.Cluster) *rpc.Conn {
	conn, err := rpc.Dial(t.Context(), c.Address(0), rpc.ConnOptions{Dial: c.Link().Dial})
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn
}

// streamsAt opens a watch and a log stream, and returns the errors with which they end.
func streamsAt(t *testing.T, conn *rpc.Conn) <-chan error {
	ended := make(chan error, 2)
	drain := func(group string, verb rpc.Verb, args, part rpc.Message) {
		stream, err := conn.Stream(t.Context(), group, verb, args)
		for err == nil {
			err = stream.Next(t.Context(), part)
		}
		ended <- err
	}
	go drain("kv", rpc.VerbWatch, &rpc.WatchArgs{Revision: 1}, &rpc.WatchPart{})
	go drain("log", rpc.VerbLogFollow, &rpc.LogFollowArgs{From: 1}, &rpc.LogPart{})
	return ended
}
