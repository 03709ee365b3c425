package hosttest

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Quiet is a logger that discards everything.
var Quiet = slog.New(slog.DiscardHandler)

// Engines has every engine.
var Engines = []kv.EngineKind{kv.BTree, kv.Pebble}

// Context bounds a test that waits for something that does not come.
func Context(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// Open opens a node of its own, to be closed by the test.
func Open(t testing.TB, dir string, engine kv.EngineKind) *kv.Store {
	t.Helper()
	s, err := kv.Open(kv.Options{Dir: dir, Engine: engine, Logger: Quiet})
	require.NoError(t, err)
	return s
}

// OpenWith opens a node, and closes it when the test ends.
func OpenWith(t *testing.T, opts kv.Options) *kv.Store {
	t.Helper()
	s, err := kv.Open(opts)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

// OpenHost opens a host inside a synctest bubble, and closes it when the test ends.
func OpenHost(t *testing.T, opts kv.HostOptions) *kv.Host {
	opts.Node.Clock = NewBubbleClock()
	h, err := kv.OpenHost(t.Context(), opts)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, h.Close()) })
	return h
}

type bubbleClock struct{ start time.Time }

// NewBubbleClock returns a node.Clock for a synctest bubble, in which the default one is negative.
func NewBubbleClock() node.Clock { return bubbleClock{time.Now()} }

// Monotonic implements node.Clock.
func (c bubbleClock) Monotonic() raft.Monotonic { return raft.Monotonic(time.Since(c.start) + 1) }

// Wall implements node.Clock.
func (bubbleClock) Wall() int64 { return time.Now().UnixNano() }
