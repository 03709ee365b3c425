package server_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// beginIdleRead starts a read of the stream s, and returns once that waits without polling.
func beginIdleRead(ctx context.Context, remote *client.Client) <-chan error {
	ended := make(chan error, 1)
	go func() {
		_, err := remote.ReadStream(ctx, "s", model.StreamReadOptions{Wait: time.Hour})
		ended <- err
	}()
	time.Sleep(5 * time.Second)
	return ended
}

// requireDelivery appends a message to s, which has to end a read in time.
func requireDelivery(t *testing.T, store *kv.Store, ended <-chan error, within time.Duration) {
	t.Helper()
	require.Empty(t, ended)
	_, err := store.Stream("s").Append(t.Context(), nil)
	require.NoError(t, err)
	select {
	case err := <-ended:
		require.NoError(t, err)
	case <-time.After(within):
		t.Fatal("the reader still waits")
	}
}

func TestAnIdleReaderLeavesANodeThatGetsNoMessages(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(*testing.T, *kvtest.Cluster){
		"isolated": func(_ *testing.T, c *kvtest.Cluster) { c.Isolate(0) },
		"stopped":  func(_ *testing.T, c *kvtest.Cluster) { c.Stop(0) },
		"removed": func(t *testing.T, c *kvtest.Cluster) {
			require.NoError(t, c.Host(1).ChangeMembers(t.Context(), []kv.MemberChange{{Kind: kv.RemoveMember, ID: c.ID(0)}}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := kvtest.New(t, 3)
				c.SetLeader(1)
				ended := beginIdleRead(t.Context(), c.ClientWith(client.Options{ReadFrom: client.Any}))
				fail(t, c)
				requireDelivery(t, c.Store(1), ended, 15*time.Second)
			})
		})
	}
}

func TestAnIdleReaderDoesNotWaitForANodeToCatchUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		c.SetLeader(1)
		remote := c.ClientWith(client.Options{ReadFrom: client.Any})
		_, err := remote.Streams(t.Context(), model.StreamListOptions{})
		require.NoError(t, err)
		c.Isolate(0)
		_, err = c.Store(1).Put(t.Context(), b("k"), nil)
		require.NoError(t, err)
		time.Sleep(5 * time.Second)
		_, err = remote.Get(t.Context(), b("k"))
		require.NoError(t, err)

		// After 30 s the client returns to its nearest node, between two requests of the read.
		time.Sleep(29 * time.Second)
		requireDelivery(t, c.Store(1), beginIdleRead(t.Context(), remote), 10*time.Second)
	})
}

func TestAnIdleReaderReplacesASilentConnection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 1)
		link := c.Link()
		const timeout = 3 * time.Second
		remote := c.ClientWith(client.Options{Dial: link.Dial, AttemptTimeout: timeout})
		ended := beginIdleRead(t.Context(), remote)
		link.StallAnswers()
		defer link.Heal()
		requireDelivery(t, c.Store(0), ended, timeout+time.Second)
	})
}

func TestAnIdleReadEndsWithItsContextOrClient(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		remote := kvtest.New(t, 1).Client()
		ctx, cancel := context.WithCancel(t.Context())
		ended := beginIdleRead(ctx, remote)
		cancel()
		require.ErrorIs(t, <-ended, context.Canceled)

		ctx, cancel = context.WithTimeout(t.Context(), 6*time.Second)
		defer cancel()
		require.ErrorIs(t, <-beginIdleRead(ctx, remote), context.DeadlineExceeded)

		ended = beginIdleRead(t.Context(), remote)
		require.NoError(t, remote.Close())
		require.ErrorIs(t, <-ended, client.ErrClosed)
	})
}
