package stream_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

func TestCopiedMessagesLeaveMemoryForOtherWriters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			opts.MemoryLimit = 32 << 20 // 7 MiB of data
		}})
		f := fixture{t, t.Context(), c.Store(0)}
		f.work(stream.WorkOptions{}, func(context.Context, intJob) error { return nil })
		padding := stream.Header("padding", strings.Repeat("x", 30<<10))
		for n := range 300 {
			f.enqueue(n, n+1, stream.Key("a"), stream.After(30*time.Second), padding)
		}
		require.Contains(t, f.await(failing).Error, "no memory for more copies")
		_, err := f.db.Put(f.ctx, []byte("other"), make([]byte, 100<<10))
		require.NoError(t, err)
		time.Sleep(time.Minute)
		f.awaitDrained()
	})
}
