package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/internal/wire/rpc"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestInspectingVerbs(t *testing.T) {
	t.Parallel()
	s := oneNode(t)
	for _, key := range []string{"a/1", "a/2", "\x1b[2J\xff/1", "z"} {
		s.good("put", key, "value")
	}
	require.JSONEq(t, `{"revision": 4, "keys": 4, "bytes": 34, "prefixes": [{"prefix": "a/", "keys": 2, "bytes": 16},
		{"prefix_base64": "G1sySv8v", "keys": 1, "bytes": 12}]}`, s.good("prefixes", "--limit", "2", "-o", "json"))
	require.Contains(t, s.good("prefixes"), `"\x1b[2J\xff/"`)

	require.Contains(t, s.good("compact", "2", "--dry-run"), "would compact to revision 2")
	require.JSONEq(t, `{"revision": 2, "previous": 0, "newest": 4, "compacted": true}`, s.good("compact", "2", "-o", "json"))
	require.Contains(t, s.good("compact", "1"), "already compacted to revision 2")
	require.Contains(t, s.run("prefixes", "--revision", "1").err, "compacted")
	require.Contains(t, s.run("compact", "99").err, "the newest is 4")
	require.Contains(t, s.run("compact", "--older-than", "24h").err, "no node has run for more than")

	require.Contains(t, s.good("top", "--for", "10ms"), "0 reads and 0 writes")
	require.Contains(t, s.run("drain", "n1", "--force").err, "no other voter could lead group kv")
	require.Equal(t, cli.ExitNotFound, s.run("drain", "n9").status)
	require.Equal(t, "n1 is not drained\n", s.good("undrain", "n1"))

	holder := start(t, "lock", "jobs/x", "--endpoints", s.endpoints)
	holder.line(t, "token")
	var listed struct{ Locks []lockJSON }
	require.NoError(t, json.Unmarshal([]byte(s.good("locks", "-o", "json")), &listed))
	host, _ := os.Hostname()
	who := listed.Locks[0].Holder
	require.Equal(t, []any{host, uint64(holder.cmd.Process.Pid), "client"}, []any{who.Host, who.PID, who.Port})
	require.NotZero(t, who.Since)
	require.Regexp(t, `jobs/x +holds +20\d\d-`, s.good("locks", "jobs/"))
	require.NotContains(t, s.good("locks", "other"), "jobs/x")

	for _, misuse := range []string{"compact", "compact 0", "compact 1h", "compact 1 --older-than 1h", "top --for 1h",
		"compact --older-than 0s", "top --limit 0", "prefixes --depth 0", "prefixes --sort x", "locks --limit 0",
		"drain n1 --group kv"} {
		require.Equal(t, cli.ExitMisuse, s.run(strings.Fields(misuse)...).status, misuse)
	}
}

func inMinute(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func locksOf(t *testing.T, c *client.Client) []lockJSON {
	locks, _, err := listLocks(t.Context(), c, &connection{group: "kv", timeout: time.Minute}, rpc.LocksArgs{Limit: 10}, io.Discard)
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
		conn, progress := &connection{group: "kv", timeout: time.Minute}, newProgressLine(io.Discard, "")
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
		nodes, err := findReplicas(ctx, c, "kv")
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
		answers, err := askReplicas[rpc.BusiestResult](ctx, nodes, rpc.VerbBusiest, &rpc.BusiestArgs{Duration: 20 * time.Second})
		load.Wait()
		require.NoError(t, err)
		require.Empty(t, nodes.missing)
		top := mergeTop(answers, 2)
		require.Equal(t, []uint64{3, 6}, []uint64{top.Reads.Requests, top.Writes.Requests})
		require.Equal(t, []busyKeyJSON{{Key: new("c"), Kind: "range", Count: 3, name: "c"}}, top.Reads.Keys)
		require.Equal(t, busyKeyJSON{Key: new("hot"), Kind: "key", Count: 3, name: "hot"}, top.Writes.Keys[0])
		busiest, next := top.Writes.Clients[0], top.Writes.Clients[1]
		require.Equal(t, "embedded 4, client 2", fmt.Sprintf("%s %d, %s %d", busiest.Port, busiest.Count, next.Port, next.Count))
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

func TestADrainedNodeLeadsOnlyAsALastResort(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := kvtest.New(t, 3)
		c := cluster.Client()
		drain := func(node string, force bool) (client.DrainResult, error) {
			return c.Drain(inMinute(t), node, client.DrainOptions{Force: force})
		}
		time.Sleep(5 * time.Second) // The groups are quiet now.
		d, err := drain("n1", false)
		require.NoError(t, err)
		require.Equal(t, []string{"kv", "log"}, d.Moved)
		require.ErrorContains(t, cluster.Host(0).Ready(), "drained")
		require.NoError(t, cluster.Host(0).Healthy())
		require.Error(t, c.Transfer(inMinute(t), "kv", "n1"))
		_, err = cluster.Store(0).Put(inMinute(t), []byte("k"), nil)
		require.NoError(t, err, "it still serves")

		_, err = drain("n2", false)
		require.ErrorContains(t, err, "1 of 3 voters, which is no quorum (down, unready or drained: n1)")
		require.NoError(t, cluster.Host(1).Ready())
		_, err = drain("n2", true)
		require.NoError(t, err)
		require.Equal(t, []int{2, 2}, []int{cluster.Leader(), cluster.LeaderOf("log")})
		_, err = drain("n3", true)
		require.ErrorContains(t, err, "no other voter could lead")

		cluster.Crash(2)
		_, err = c.Put(inMinute(t), []byte("k"), nil)
		require.NoError(t, err, "drained nodes elect one of them")
		cluster.Restart(2)
		time.Sleep(20 * time.Second)
		require.Equal(t, 2, cluster.Leader(), "and hand over when they can")

		require.NoError(t, c.Undrain(inMinute(t), "n1"))
		require.NoError(t, cluster.Host(0).Ready())
		cluster.Restart(1)
		require.NoError(t, cluster.Host(2).Drain(inMinute(t)))
		require.NotEqual(t, 2, cluster.Leader())
		cluster.Host(2).Undrain()
		time.Sleep(5 * time.Second)
		require.NoError(t, cluster.Host(1).Ready(), "a restart ends it")
		require.NoError(t, c.Transfer(inMinute(t), "kv", "n3"))

		require.ErrorIs(t, kvtest.New(t, 1).Host(0).Drain(inMinute(t)), kv.ErrNotReady)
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
