package data

import (
	"context"
	"fmt"
	"io"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func inMinute(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func locksOf(t *testing.T, c *client.Client) []LockJSON {
	locks, _, err := listLocks(t.Context(), c, &connect.Flags{Group: "kv", Timeout: time.Minute},
		rpc.LocksArgs{Limit: 10}, io.Discard)
	require.NoError(t, err)
	return describeLocks(locks)
}

func TestLocksShowWhoHoldsSinceWhen(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := kvtest.New(t, 3)
		c, ctx := cluster.Client(), t.Context()
		open := func(store coord.Store) *coord.Session {
			s, err := coord.NewSession(ctx, store, coord.SessionOptions{TTL: 30 * time.Second})
			require.NoError(t, err)
			return s
		}
		embedded, remote := open(cluster.Store(2)), open(c)
		defer remote.Close(ctx)
		_, err := coord.NewElection(embedded, "e").Campaign(ctx, []byte("first"))
		require.NoError(t, err)
		began := time.Now()
		time.Sleep(3 * time.Second)
		var waiter sync.WaitGroup
		waiter.Go(func() {
			_, err := coord.NewMutex(remote, "e").Lock(ctx)
			assert.NoError(t, err)
		})
		time.Sleep(2 * time.Second)

		lock := locksOf(t, c)[0]
		require.Equal(t, []any{"embedded", "first", 1}, []any{lock.Holder.Port, *lock.Holder.Value, lock.Waiting})
		require.WithinDuration(t, began, lock.Holder.Since, time.Second)
		require.Equal(t, []any{"client", uint64(os.Getpid())}, []any{lock.Waiters[0].Port, lock.Waiters[0].PID})
		require.WithinDuration(t, began.Add(3*time.Second), lock.Waiters[0].Since, time.Second)

		require.NoError(t, embedded.Close(ctx))
		waiter.Wait()
		acquired := time.Now()
		cluster.Crash(cluster.Leader()) // the only node that knows the holder
		time.Sleep(25 * time.Second)
		lock = locksOf(t, c)[0]
		require.EqualValues(t, os.Getpid(), lock.Holder.PID)
		require.WithinDuration(t, acquired, lock.Holder.Since, time.Second)
		require.WithinDuration(t, began.Add(3*time.Second), lock.Holder.Requested, time.Second)

		all, err := c.Range(ctx, client.RangeOptions{})
		require.NoError(t, err)
		require.Len(t, all.Items, 1, "a lock has one key")
		require.Empty(t, all.Items[0].Value)
	})
}

func TestLocksAndPrefixesObeyRights(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := kvtest.New(t, 1)
		store, ctx := cluster.Store(0), t.Context()
		s, err := coord.NewSession(ctx, store, coord.SessionOptions{})
		require.NoError(t, err)
		defer s.Close(ctx)
		for _, name := range []string{"a/lock", "b/lock"} {
			_, err := coord.NewMutex(s, name).Lock(ctx)
			require.NoError(t, err)
		}
		rule := access.Rule{Rights: access.Read, From: []byte("a/"), To: []byte("a0")}
		_, err = store.ChangeAccess(ctx, 0, access.SetRole(access.Role{Name: "a", Rules: []access.Rule{rule}}),
			access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}),
			access.SetUser(access.User{Name: "alice", Roles: []string{"a"}}),
			access.SetToken(access.Token{Hash: access.HashToken("secret"), User: "alice"}))
		require.NoError(t, err)
		c := cluster.ClientWith(client.Options{Token: "secret"})
		locks := locksOf(t, c)
		require.Len(t, locks, 1)
		require.Equal(t, "a/lock", *locks[0].Name)

		args := rpc.UsageArgs{Delimiter: []byte("/"), Depth: 1, Limit: 5}
		conn, progress := &connect.Flags{Group: "kv", Timeout: time.Minute}, output.NewProgressLine(io.Discard, "")
		_, err = readUsage(ctx, c, conn, args, progress)
		require.ErrorIs(t, err, client.ErrDenied)
		args.Prefix = []byte("a/")
		usage, err := readUsage(ctx, c, conn, args, progress)
		require.NoError(t, err)
		require.EqualValues(t, 1, usage.Keys)
	})
}

func TestTopCountsAllNodesAndEmbeddedCalls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := kvtest.New(t, 3)
		c, ctx := cluster.Client(), t.Context()
		nodes, err := connect.FindReplicas(ctx, c, "kv")
		require.NoError(t, err)
		var load sync.WaitGroup
		load.Go(func() {
			time.Sleep(time.Second)
			redirected := cluster.ClientWith(client.Options{Endpoints: []string{cluster.Address(1)}})
			for i, store := range []model.DB{redirected, cluster.Store(1), cluster.Store(2)} {
				_, err1 := store.Put(ctx, []byte("hot"), nil)
				_, err2 := store.Txn(ctx, model.Do(model.Put(fmt.Append(nil, "cold", i), nil)))
				_, err3 := store.Range(ctx, model.RangeOptions{Prefix: []byte("c")})
				assert.Equal(t, []error{nil, nil, nil}, []error{err1, err2, err3})
			}
		})
		// The window is longer than an attempt of the client may take.
		answers, err := connect.AskReplicas[rpc.BusiestResult](ctx, nodes, rpc.VerbBusiest,
			&rpc.BusiestArgs{Duration: 20 * time.Second})
		load.Wait()
		require.NoError(t, err)
		require.Empty(t, nodes.Missing)
		top := mergeTop(answers, 2)
		require.Equal(t, []uint64{3, 6}, []uint64{top.Reads.Requests, top.Writes.Requests})
		require.Equal(t, []busyKeyJSON{{Key: new("c"), Kind: "range", Count: 3, name: "c"}}, top.Reads.Keys)
		require.Equal(t, busyKeyJSON{Key: new("hot"), Kind: "key", Count: 3, name: "hot"}, top.Writes.Keys[0])
		busiest, next := top.Writes.Clients[0], top.Writes.Clients[1]
		require.Equal(t, "embedded 4, client 2",
			fmt.Sprintf("%s %d, %s %d", busiest.Port, busiest.Count, next.Port, next.Count))
	})
}

func TestCompactKeepsTheHistoryOfAnAge(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 1).Client()
		for range 3 {
			_, err := c.Put(t.Context(), []byte("k"), nil)
			require.NoError(t, err)
			time.Sleep(10 * time.Second)
		}
		result, err := compact(inMinute(t), c, 0, 15*time.Second, false)
		require.NoError(t, err)
		require.Equal(t, compactJSON{Revision: 2, Newest: 3, Compacted: true}, result)
		_, err = c.GetWith(t.Context(), []byte("k"), client.GetOptions{Revision: 1})
		require.ErrorIs(t, err, client.ErrCompacted)
	})
}

func TestCompactOnAFullDiskSaysWhatToDoFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			opts.Groups[0].KeepHistory = -1
		}})
		put := func() error {
			_, err := cluster.Store(0).Put(inMinute(t), []byte("k"), nil)
			return err
		}
		require.NoError(t, put())
		require.NoError(t, put())
		cluster.FillDisk(0)
		require.Error(t, put())
		_, err := compact(inMinute(t), cluster.Client(), 2, 0, false)
		require.ErrorIs(t, err, client.ErrDiskFull)
		require.ErrorContains(t, err, "free some space by other means first")

		cluster.FreeDisk(0)
		time.Sleep(5 * time.Second)
		_, err = compact(inMinute(t), cluster.Client(), 2, 0, false)
		require.NoError(t, err)
	})
}
