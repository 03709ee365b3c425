package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
)

// fullPipe returns the write end of a pipe that is full, because its reader has stopped reading.
func fullPipe(t *testing.T) *os.File {
	t.Helper()
	r, w, err := os.Pipe()
	require.NoError(t, err)
	t.Cleanup(func() {
		r.Close()
		w.Close()
	})
	for size := 4096; size > 0; size /= 2 {
		for err == nil {
			require.NoError(t, w.SetWriteDeadline(time.Now().Add(50*time.Millisecond)))
			_, err = w.Write(make([]byte, size))
		}
		require.True(t, errors.Is(err, os.ErrDeadlineExceeded), "%v", err)
		err = nil
	}
	return w
}

// TestServerWhoseOutputIsNotRead: a node works, and stops when told to, even if its output and its
// log are not read.
func TestServerWhoseOutputIsNotRead(t *testing.T) {
	t.Parallel()
	base := freeBase(t)
	args := alone(filepath.Join(t.TempDir(), "n1"), base, "--engine", "btree", "--log-level", "debug", "--insecure")
	cmd := command(t, append(args, "--client", fmt.Sprintf("host-a:%d", base+11))...) // which is logged before it listens
	full := fullPipe(t)
	cmd.Stdout, cmd.Stderr = full, full
	require.NoError(t, cmd.Start())
	s := newSession(t, base, 1)
	for i := range 3 { // each connection is logged
		require.Equal(t, fmt.Sprintf("revision %d\n", i+1), s.good("put", "k", "v"))
	}
	second := command(t, alone(filepath.Join(t.TempDir(), "n1"), base)...)
	second.Stderr = full
	require.Error(t, second.Run(), "the ports are in use")
	require.Equal(t, cli.ExitFailed, second.ProcessState.ExitCode(), "it must not wait for somebody who reads why")
	require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
	require.NoError(t, cmd.Wait())
}

// TestDevWhoseOutputIsNotRead: the first signal ends it, and its nodes with it.
func TestDevWhoseOutputIsNotRead(t *testing.T) {
	t.Parallel()
	base := freeBase(t)
	cmd := command(t, "dev", "--dir", t.TempDir(), "--nodes", "1", "--base-port", fmt.Sprint(base), "--engine", "btree")
	cmd.Stdout = fullPipe(t)
	require.NoError(t, cmd.Start())
	newSession(t, base, 1).good("put", "k", "v")
	require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
	require.NoError(t, cmd.Wait())
}
