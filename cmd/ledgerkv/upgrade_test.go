package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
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

// checkInitialWatch begins a watch with the current keys, which asks nothing new of a node.
func checkInitialWatch(t *testing.T, c *client.Client) {
	ctx, key := patient(t), []byte("initial")
	revision, err := c.Put(ctx, key, nil)
	require.NoError(t, err)
	batches := 0
	for batch, err := range c.Watch(ctx, client.WatchOptions{Prefix: key, Initial: true}) {
		require.NoError(t, err)
		require.Len(t, batch.Events, 1)
		require.Equal(t, revision, batch.Events[0].Item.ModRevision)
		if batches++; batches == 2 {
			break
		}
		revision, err = c.Put(ctx, key, nil)
		require.NoError(t, err)
	}
}

// checkFirstStream appends with a write to a key, and reads the message on every node. The released
// client goes on reading and writing keys.
func (m *members) checkFirstStream(c *client.Client) {
	t, ctx := m.t, patient(m.t)
	require.NoError(t, client.Update(ctx, c, func(tx *client.Tx) error {
		tx.Put([]byte("order"), []byte("placed"))
		tx.Append("events", []byte("order placed"))
		return nil
	}))
	for i := 1; i <= 3; i++ {
		near, err := client.Open(client.Options{Endpoints: []string{m.port(i, 1)}, ReadFrom: client.Any})
		require.NoError(t, err)
		defer near.Close()
		page, err := near.ReadStream(ctx, "events", model.StreamReadOptions{})
		require.NoError(t, err)
		require.Len(t, page.Messages, 1)
		require.Equal(t, "order placed", string(page.Messages[0].Body))
	}
	require.Equal(t, "placed", runReleased(t, "get", "--endpoints", m.endpoints, "order"))
	script := filepath.Join(m.dir, "old.txn")
	require.NoError(t, os.WriteFile(script, []byte("then put order paid\nthen get order\n"), 0o600))
	require.Contains(t, runReleased(t, "txn", "--endpoints", m.endpoints, script), "get\torder\tpaid\n")
}

// keepWriting puts keys and appends to the log until the returned function is called, which then
// checks that every call succeeded and that all of it can be read.
func keepWriting(t *testing.T, c *client.Client) (check func()) {
	var (
		writer   sync.WaitGroup
		appended []model.Index
		failure  error
	)
	key := func(i int) []byte { return fmt.Appendf(nil, "load/%08d", i) }
	writing, stop := context.WithCancel(t.Context())
	writer.Go(func() {
		for i := 0; writing.Err() == nil; i++ {
			if _, failure = c.Put(t.Context(), key(i), key(i)); failure != nil {
				return
			}
			var at model.Appended
			if at, failure = c.Log("log").Append(t.Context(), key(i)); failure != nil {
				return
			}
			appended = append(appended, at.Index)
			time.Sleep(writePause())
		}
	})
	t.Cleanup(writer.Wait)
	return func() {
		stop()
		writer.Wait()
		require.NoError(t, failure)
		require.NotEmpty(t, appended)
		for i, index := range appended {
			ctx := patient(t) // each its own: the longer the test took, the more there is to read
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
