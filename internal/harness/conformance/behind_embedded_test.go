package conformance_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/behind"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// inBackground returns a channel that receives the result of wait.
func inBackground(wait func() error) <-chan error {
	ended := make(chan error, 1)
	go func() { ended <- wait() }()
	return ended
}

// requireBehind requires that a wait has ended because of the fault.
func requireBehind(t *testing.T, f behind.Fault, ended <-chan error, what string) {
	t.Helper()
	require.Len(t, ended, 1, "%s is still waiting", what)
	if err := <-ended; f.Name == "failed" {
		require.ErrorAs(t, err, new(*kv.FailedError), what)
	} else {
		require.ErrorContains(t, err, "this replica is behind", what)
	}
}

func TestATablesWatchFailsIfBehindOnRequest(t *testing.T) {
	behind.Each(t, func(t *testing.T, c *behind.Cluster, f behind.Fault) {
		rows := table.New[int, string]("rows")
		failing := inBackground(func() error {
			for _, err := range rows.Watch(t.Context(), c.Store(0), table.WatchOptions{FailIfBehind: true}) {
				return err
			}
			return nil
		})
		time.Sleep(5 * time.Second)
		require.Empty(t, failing)
		f.Begin(c)
		c.Write("first")
		c.Write("missed")
		time.Sleep(5 * time.Second)
		requireBehind(t, f, failing, "the watch")
	})
}

// A watch that asks for it fails. Others wait, and get every change when the replica has caught up.
func TestAnEmbeddedWatchFailsIfBehindOnRequest(t *testing.T) {
	behind.Each(t, func(t *testing.T, c *behind.Cluster, f behind.Fault) {
		watch := func(failIfBehind bool) <-chan error {
			return inBackground(func() error {
				opts := kv.WatchOptions{Prefix: []byte("missed"), FailIfBehind: failIfBehind}
				for _, err := range c.Store(0).Watch(t.Context(), opts) {
					return err
				}
				return nil
			})
		}
		failing, waiting := watch(true), watch(false)
		time.Sleep(5 * time.Second)
		f.Begin(c)
		c.Write("first")
		c.Write("missed")
		time.Sleep(5 * time.Second)
		requireBehind(t, f, failing, "the watch")
		failing = watch(true)
		time.Sleep(2 * time.Second)
		requireBehind(t, f, failing, "a later watch")
		if !f.Permanent {
			require.Empty(t, waiting)
			c.Repair()
			require.NoError(t, <-waiting)
		}
	})
}
