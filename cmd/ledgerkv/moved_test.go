package main

import (
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestANodeThatMovedIsFound: it is found by a member that was down during the move and is
// configured with the old address, and by one that is added later.
func TestANodeThatMovedIsFound(t *testing.T) {
	t.Parallel()
	m, nodes := newMembers(t)
	stop := func(node int) {
		nodes[node].signal(t, syscall.SIGTERM)
		require.Zero(t, nodes[node].end(t))
	}
	stop(2)
	m.good("member", "address", "n1="+m.port(5, 2))
	stop(1)
	start(t, append([]string{"server", "--dir", filepath.Join(m.dir, "n1"), "--id", "n1", "--engine", "btree",
		"--client", m.port(1, 1), "--peer", m.port(5, 2), "--admin", m.port(1, 3)}, m.initial()...)...)
	eventually(t, "n1 leads", func() bool { return m.run("transfer", "--to", "n1").status == 0 && m.list("kv").Leader == "n1" })
	m.server(2, "n2", m.initial()...)
	m.good("put", "k", "new")
	eventually(t, "n2 follows n1", func() bool { return m.run("get", "k", "--local", "--endpoints", m.port(2, 1)).out == "new" })

	m.awaitJoiner(4, "n4")
	require.Contains(t, m.good("member", "add", "n4="+m.port(4, 2)), "kv: n4 is a voter\n")
	require.Equal(t, "n1", m.list("kv").Leader)
}
