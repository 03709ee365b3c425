package space_test

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
)

// stuck is a handler that takes no line until open is closed, and keeps them from then on.
type stuck struct {
	open chan struct{}

	mu    sync.Mutex
	lines []string
}

func (s *stuck) Enabled(context.Context, slog.Level) bool { return true }
func (s *stuck) WithAttrs([]slog.Attr) slog.Handler       { return s }
func (s *stuck) WithGroup(string) slog.Handler            { return s }

func (s *stuck) Handle(_ context.Context, r slog.Record) error {
	<-s.open
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lines = append(s.lines, r.Message)
	return nil
}

func (s *stuck) taken() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.lines)
}

// TestALogThatNobodyTakes: the node opens, writes, takes snapshots, trims its log and closes,
// although its loops log messages and the log handler blocks forever.
func TestALogThatNobodyTakes(t *testing.T) {
	t.Parallel()
	for _, engine := range []kv.EngineKind{kv.BTree, kv.Pebble} {
		t.Run(string(engine), func(t *testing.T) {
			t.Parallel()
			dir, s := t.TempDir(), &stuck{open: make(chan struct{})}
			f, err := kv.NewFactory(engine, kv.EngineOptions{Dir: dir + "/engines", Logger: slog.New(s)})
			require.NoError(t, err)
			n, err := node.Open(node.Options{Dir: dir, Logger: slog.New(s)})
			require.NoError(t, err)
			g, err := n.OpenGroup(node.GroupOptions{ID: 1, Name: "kv", Factory: f, SegmentSize: 64 << 10,
				ImageEveryEntries: 50, KeepBytes: 1})
			require.NoError(t, err)
			for g.Ledger().Base().ID.Index <= 100 { // the ledger logs that its head goes
				require.NoError(t, putMany(t.Context(), g, 10))
			}
			require.NoError(t, putMany(t.Context(), g, 100))
			require.NoError(t, n.Close())
			require.NoError(t, f.Close())
			require.Empty(t, s.taken())

			close(s.open)
			require.Eventually(t, func() bool { return slices.Contains(s.taken(), "log trimmed") }, time.Minute, time.Millisecond)
		})
	}
}

// TestALogIsWholeAfterClose: all messages have been written when Close returns, although the
// handler was blocked until then.
func TestALogIsWholeAfterClose(t *testing.T) {
	t.Parallel()
	s := &stuck{open: make(chan struct{})}
	store, err := kv.Open(kv.Options{Dir: t.TempDir(), Engine: kv.Pebble, Logger: slog.New(s)})
	require.NoError(t, err)
	_, err = store.Put(t.Context(), []byte("k"), []byte("v"))
	require.NoError(t, err)
	closed := make(chan error)
	go func() { closed <- store.Close() }()
	close(s.open)
	require.NoError(t, <-closed)
	require.NotEmpty(t, s.taken())
}
