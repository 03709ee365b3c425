package stream_test

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

func TestAHandlersFailureLogsNoWholeKey(t *testing.T) {
	t.Parallel()
	const key = "sessions/9f86d081"
	sessions, events := table.New[string, string]("logins"), stream.New[string]("events")
	for name, fail := range map[string]func(*kv.Tx) error{
		"a missing row": func(tx *kv.Tx) error {
			_, err := sessions.Get(tx, key)
			return err
		},
		"a failed condition": func(tx *kv.Tx) error {
			tx.Require(model.Version([]byte(key)).Greater(0))
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db := kvtest.New(t, 1).Store(0)
				require.NoError(t, kv.Update(t.Context(), db, func(tx *kv.Tx) error {
					events.Append(tx, "event")
					return nil
				}))
				file, err := os.Create(filepath.Join(t.TempDir(), "log"))
				require.NoError(t, err)
				defer file.Close()
				log := slog.New(slog.NewTextHandler(file, nil))
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
				defer cancel()
				var running sync.WaitGroup
				running.Go(func() {
					opts := stream.Options{Logger: log, MaxAttempts: 2, OnFailure: stream.Skip}
					_ = stream.ConsumeWith(ctx, db, "events", "consumer", opts,
						func(tx *kv.Tx, _ stream.Message) error { return fail(tx) })
				})
				running.Go(func() {
					_ = events.Work(ctx, db, "workers", stream.WorkOptions{Logger: log, MaxAttempts: 2},
						func(ctx context.Context, _ stream.Job[string]) error { return kv.Update(ctx, db, fail) })
				})
				running.Wait()

				text, err := os.ReadFile(file.Name())
				require.NoError(t, err)
				for _, line := range []string{"will retry", "given up", "a job has failed", "dead letter"} {
					require.Regexp(t, line+`.*sessions/\.\.\.`, string(text))
				}
				require.NotContains(t, string(text), "9f86d081")
			})
		})
	}
}
