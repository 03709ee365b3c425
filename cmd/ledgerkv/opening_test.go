package main

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
)

// SIGTERM ends a process whose start is stuck on the disk.
func TestASignalEndsAStuckStart(t *testing.T) {
	t.Parallel()
	c := lifeCycle{&members{session: session{t: t}, dir: t.TempDir(), base: freeBase(t)}, launchBinary}
	spec := nodeSpec{number: 1, engine: kv.Pebble}
	first := c.start(spec)
	c.awaitPage(c.port(1, 3), "/readyz", http.StatusOK, "")
	first.stop()
	blockEngine(t, filepath.Join(c.dir, "n1"))
	stuck := c.start(spec)
	c.awaitPage(c.port(1, 3), "/readyz", http.StatusServiceUnavailable, "group kv is being opened")
	stuck.stop()
}

// TestAStartThatFailsEndsTheProcess with its error, although the ports are served by then.
func TestAStartThatFailsEndsTheProcess(t *testing.T) {
	t.Parallel()
	base, dir := freeBase(t), t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "NODE"), []byte("rubbish"), 0o600))
	p := start(t, alone(dir, base)...)
	require.Equal(t, 1, p.end(t))
	require.Contains(t, p.errs.String(), "NODE")
}
