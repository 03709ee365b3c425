package kvtest_test

import (
	"context"
	"iter"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestOnlyAReaderThatHasMissedAnEntryIsToldOfAGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		c := kvtest.NewWith(t, 3, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			for i := range opts.Groups {
				if opts.Groups[i].Name == "log" {
					opts.Groups[i].KeepFor = 15 * time.Second
				}
			}
		}})
		expired, err := c.Log(0).Append(ctx, []byte("expired"))
		require.NoError(t, err)
		c.SetLeader(1)
		time.Sleep(time.Second)
		c.Isolate(1)
		require.Error(t, errorOf(c.Log(1).Append(within(t, 4*time.Second), []byte("truncated"))))
		c.Heal()
		time.Sleep(3 * time.Second)
		c.SetLeader(1)
		time.Sleep(40 * time.Second)
		next, err := c.Log(1).Append(ctx, []byte("next"))
		require.NoError(t, err)

		for name, records := range map[string]func(context.Context, kv.FollowOptions) iter.Seq2[model.Record, error]{
			"embedded": c.Log(1).Records,
			"remote":   c.Client().Log("log").Records,
		} {
			record, err := firstRecord(records(ctx, kv.FollowOptions{From: expired.Index + 1, Term: uint64(expired.Term)}))
			require.NoError(t, err, name)
			require.Equal(t, next.Index, record.Index, name)
			_, err = firstRecord(records(ctx, kv.FollowOptions{From: expired.Index}))
			require.ErrorIs(t, err, kv.ErrCompacted, name)
		}
	})
}

func firstRecord(records iter.Seq2[model.Record, error]) (model.Record, error) {
	next, stop := iter.Pull2(records)
	defer stop()
	record, err, _ := next()
	return record, err
}
