package integration_test

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client/backupfile"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/kv/undo"
)

func fileOf(t *testing.T, s *kv.Store) string {
	t.Helper()
	var file bytes.Buffer
	require.NoError(t, s.BackupKeys(t.Context(), &file))
	return file.String()
}

const consumed = "shop/orders@100%"

// publishAndConsume appends a message, and returns all that the consumer then handles.
func publishAndConsume(t *testing.T, s *kv.Store, body string) (handled []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	_, err := s.Stream(consumed).Append(ctx, []byte(body))
	require.NoError(t, err)
	_ = stream.Consume(ctx, s, consumed, "billing", func(tx *kv.Tx, msg stream.Message) error { // It ends with ctx.
		handled = append(handled, string(msg.Body))
		tx.Put(msg.Body, nil)
		return nil
	})
	return handled
}

func TestConsumersStayWithTheirStreams(t *testing.T) {
	t.Parallel()
	for steps, want := range map[string]string{
		"replace restore":                       "new",
		"replace append restore":                "appended new",
		"consume overwrite":                     "new",
		"consume undo":                          "new",
		"consume undo-consumers":                "consumed new",
		"delete-others":                         "new",
		"consume delete-others restore":         "new",
		"delete-everything restore":             "new",
		"delete-everything undo undo-consumers": "new",
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx := t.Context()
			s := kvtest.New(t, 1).Store(0)
			publishAndConsume(t, s, "old")
			extra := []byte("@consumers/shop/orders%40100%25@billing/z")
			past, err := s.Put(ctx, extra, nil)
			require.NoError(t, err)
			file := fileOf(t, s)
			for step := range strings.FieldsSeq(steps) {
				switch step {
				case "replace":
					s = kvtest.New(t, 1).Store(0)
				case "append":
					_, err = s.Stream(consumed).Append(ctx, []byte("appended"))
				case "consume":
					publishAndConsume(t, s, "consumed")
				case "restore", "overwrite":
					err = kv.Restore(ctx, s, strings.NewReader(file), kv.RestoreOptions{Overwrite: step == "overwrite"})
				case "undo":
					_, err = undo.Prefix(ctx, s, undo.Options{All: true, Revision: past, Overwrite: true})
					if strings.HasPrefix(steps, "delete-everything") {
						require.ErrorIs(t, err, undo.ErrIncomplete, "the consumer is still missing")
						err = nil
					}
				case "undo-consumers":
					opts := undo.Options{Prefix: []byte(consumerkeys.Prefix), Revision: past, Overwrite: true}
					_, err = undo.Prefix(ctx, s, opts)
				case "delete-others":
					_, err = consumerkeys.DeleteOthers(ctx, s)
				case "delete-everything":
					_, err = s.DeletePrefix(ctx, nil)
				}
				require.NoError(t, err, steps)
			}
			require.Equal(t, strings.Fields(want), publishAndConsume(t, s, "new"), steps)
			_, err = s.Get(ctx, extra)
			require.Equal(t, strings.HasPrefix(steps, "replace"), err != nil, steps)
		})
	}
}

func TestARestoreCountsTheParkedMessagesThatItOmits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		jobs := stream.New[int](consumed)
		// park leaves one dead and two delayed messages.
		park := func(s *kv.Store) {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			require.NoError(t, kv.Update(ctx, s, func(tx *kv.Tx) error {
				for n := range 3 {
					jobs.Append(tx, n, stream.After(time.Duration(n)*time.Hour))
				}
				return nil
			}))
			_ = jobs.Work(ctx, s, "w", stream.WorkOptions{MaxAttempts: 1}, // It ends with ctx.
				func(context.Context, stream.Job[int]) error { return errors.New("bad") })
		}
		original := kvtest.New(t, 1)
		park(original.Store(0))
		file := fileOf(t, original.Store(0))
		warnings := func(c *kvtest.Cluster) string {
			done, err := backupfile.Restore(t.Context(), c.Client(), strings.NewReader(file), backupfile.RestoreOptions{})
			require.NoError(t, err)
			return strings.Join(done.Warnings, "\n")
		}
		require.Empty(t, warnings(original))
		replacement := kvtest.New(t, 1)
		require.Regexp(t, "^3 delayed, ", warnings(replacement))
		park(replacement.Store(0))
		require.Regexp(t, "^3 delayed, ", warnings(replacement), "a new stream has the same name")
	})
}
