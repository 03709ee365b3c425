package main

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
)

// TestALostAdministratorComesBack on the machine of a node that runs.
func TestALostAdministratorComesBack(t *testing.T) {
	t.Parallel()
	base, dir := freeBase(t), filepath.Join(t.TempDir(), "n1")
	s := newSession(t, base, 1)
	node := start(t, alone(dir, base)...)
	node.line(t, "n1 pid=")
	require.Contains(t, run("user", "recover", "root", "--dir", dir).err, "there is nothing to recover")
	require.Zero(t, s.run("user", "add", "root=admin").status)

	recovered := func(name string) session { // the first call comes before the node has noted the user
		r := run("user", "recover", name, "--dir", dir)
		require.Zero(t, r.status, r.err)
		s := s
		s.flags = []string{"--token", strings.TrimSpace(r.out)}
		return s
	}
	require.Equal(t, "USER  ROLES  TOKENS\nroot  admin  2\n", recovered("root").good("user", "list"))
	require.Equal(t, "USER   ROLES  TOKENS\nalice  admin  1\nroot   admin  2\n", recovered("alice").good("user", "list"))
	s.refused(cli.ExitFailed, "this cluster has users", "user", "list")
	node.logged(t, "somebody has asked for who can write to the node's directory")

	node.signal(t, syscall.SIGTERM)
	require.Zero(t, node.end(t))
	r := run("user", "recover", "root", "--dir", dir)
	require.Equal(t, cli.ExitFailed, r.status)
	require.Contains(t, r.err, "no node runs in the directory; start it, and try again: ")
	require.Equal(t, cli.ExitMisuse, run("user", "recover", "root").status)
}
