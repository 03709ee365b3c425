package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv/coord"
)

// patient returns a context that ends when a test has waited too long.
func patient(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}

// runReleased runs a command with the program given by -released, and returns its output.
func runReleased(t *testing.T, args ...string) string {
	t.Helper()
	program := *released
	if program == "" {
		program = os.Args[0]
	}
	cmd := exec.CommandContext(patient(t), program, args...)
	var errs strings.Builder
	cmd.Env, cmd.Stderr = append(os.Environ(), asProgram+"=1"), &errs
	out, err := cmd.Output()
	require.NoError(t, err, "%v: %s", args, &errs)
	return string(out)
}

// TestRollingUpgrade replaces the nodes of a released commit one at a time under load. In each mix
// of versions every node leads once. No call fails, nothing is lost, and the replicas stay equal.
func TestRollingUpgrade(t *testing.T) {
	t.Parallel()
	m, nodes := newMembersOf(t, *released)
	m.program = ""
	c, err := client.Open(client.Options{Endpoints: strings.Split(m.endpoints, ",")})
	require.NoError(t, err)
	defer c.Close()

	var version struct{ Format int }
	require.NoError(t, json.Unmarshal([]byte(runReleased(t, "version", "-o", "json")), &version))
	checkCoordination := func() {}
	if version.Format > 1 { // the first release had neither leases nor watches
		checkCoordination = coordinate(t, c)
	}
	checkWrites := keepWriting(t, c)
	for i := 1; i <= 3; i++ {
		nodes[i].signal(t, syscall.SIGTERM)
		require.Zero(t, nodes[i].end(t))
		nodes[i] = m.server(i, m.name(i), m.initial()...)
		nodes[i].line(t, m.name(i)+" pid=")
		eventually(t, m.name(i)+" is ready", func() bool {
			_, text := page(t, m.port(i, 3), "/readyz")
			return text == "ok\n"
		})
		for leader := 1; leader <= 3; leader++ {
			m.good("transfer", "--to", m.name(leader))
			value := fmt.Sprint(i, leader)
			runReleased(t, "put", "--endpoints", m.endpoints, "--timeout", patience.String(), "old-client", value)
			require.Equal(t, value, m.good("get", "old-client"))
		}
		m.sameState(c, 1, 2, 3)
		checkCoordination()
	}
	checkWrites()
}

// keepWriting puts keys and appends to the log until the returned function is called, which then
// checks that every call succeeded and that all of it can be read.
func keepWriting(t *testing.T, c *client.Client) (check func()) {
	var (
		writer   sync.WaitGroup
		appended []client.Index
		failure  error
	)
	key := func(i int) []byte { return fmt.Appendf(nil, "load/%08d", i) }
	writing, stop := context.WithCancel(t.Context())
	writer.Go(func() {
		for i := 0; writing.Err() == nil; i++ {
			if _, failure = c.Put(t.Context(), key(i), key(i)); failure != nil {
				return
			}
			var at client.Appended
			if at, failure = c.Log("log").Append(t.Context(), key(i)); failure != nil {
				return
			}
			appended = append(appended, at.Index)
		}
	})
	t.Cleanup(writer.Wait)
	return func() {
		stop()
		writer.Wait()
		require.NoError(t, failure)
		require.NotEmpty(t, appended)
		ctx := patient(t)
		for i, index := range appended {
			item, err := c.Get(ctx, key(i))
			require.NoError(t, err)
			require.EqualValues(t, 1, item.Version, "%s was written once", key(i))
			record, err := c.Log("log").Get(ctx, index)
			require.NoError(t, err)
			require.Equal(t, key(i), record.Body)
		}
	}
}

// coordinate takes a lock and opens a watch. The returned function checks that the lock is still
// held, and that the same watch delivers the next change.
func coordinate(t *testing.T, c *client.Client) (check func()) {
	session, err := coord.NewSession(patient(t), c, coord.SessionOptions{TTL: time.Minute})
	require.NoError(t, err)
	lock := coord.NewMutex(session, "lock")
	token, err := lock.Lock(patient(t))
	require.NoError(t, err)
	held, err := lock.Held()
	require.NoError(t, err)

	var watcher sync.WaitGroup
	t.Cleanup(watcher.Wait)
	seen := make(chan any, 8)
	watcher.Go(func() {
		for batch, err := range c.Watch(t.Context(), client.WatchOptions{Prefix: []byte("guarded"), Revision: token}) {
			if err != nil {
				seen <- err
				return
			}
			for _, event := range batch.Events {
				seen <- event.Item.ModRevision
			}
		}
	})
	return func() {
		result, err := session.Txn(patient(t), client.If(held).Then(client.Put([]byte("guarded"), nil)))
		require.NoError(t, err)
		require.True(t, result.Succeeded, "the lock is still held")
		eventually(t, "the watch delivers the change", func() bool { return len(seen) > 0 })
		require.Equal(t, result.Revision, <-seen)
	}
}
