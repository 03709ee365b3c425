package clients

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

func TestWorkersSkipNoMessageOfARestoredStream(t *testing.T) {
	withRestorable(t, func(ctx context.Context, c *restorable) {
		var worker sync.WaitGroup
		defer worker.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		restored := make(chan struct{})
		handle := func(ctx context.Context, job stream.Job[[]byte]) error {
			return job.Commit(ctx, func(tx *client.Tx) error {
				if string(job.Value) == "lost" {
					<-restored
				}
				tx.Append("copied", job.Value)
				return nil
			})
		}
		opts := stream.WorkOptions{TTL: time.Minute, Logger: slog.New(slog.DiscardHandler)}
		worker.Go(func() { _ = stream.New[[]byte]("s").Work(ctx, c.remote, "copy", opts, handle) })
		c.publish("kept")
		time.Sleep(time.Second)
		c.backUp()
		c.publish("lost")
		time.Sleep(time.Second)
		c.restore(func() { c.publish("new 1", "new 2") })
		close(restored)
		time.Sleep(30 * time.Second)

		page, err := c.remote.ReadStream(ctx, "copied", model.StreamReadOptions{})
		require.NoError(t, err)
		var copied []string
		for _, m := range page.Messages {
			copied = append(copied, string(m.Body))
		}
		require.ElementsMatch(t, []string{"kept", "new 1", "new 2"}, copied)
	})
}

func TestASleepingWorkerStartsAgainIfARestoreLosesItsConsumer(t *testing.T) {
	withRestorable(t, func(ctx context.Context, c *restorable) {
		var worker sync.WaitGroup
		defer worker.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		handled := make(chan string, 8)
		handle := func(_ context.Context, job stream.Job[[]byte]) error {
			handled <- string(job.Value)
			return nil
		}
		c.backUp()
		opts := stream.WorkOptions{SleepAfter: time.Second, Logger: slog.New(slog.DiscardHandler)}
		worker.Go(func() { _ = stream.New[[]byte]("s").Work(ctx, c.remote, "copy", opts, handle) })
		c.publish("lost")
		time.Sleep(5 * time.Second)
		c.restore(func() { c.publish("new") })
		time.Sleep(30 * time.Second)
		require.Len(t, handled, 2)
		require.Equal(t, []string{"lost", "new"}, []string{<-handled, <-handled})
	})
}
