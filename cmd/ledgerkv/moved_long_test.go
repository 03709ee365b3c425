//go:build long

package main

import (
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestClientsAreSentToWhereANodeListens: every other node redirects clients correctly to a node
// that moved and to one that joined. So does the joined node, which has no configured peers.
func TestClientsAreSentToWhereANodeListens(t *testing.T) {
	t.Parallel()
	m, nodes := newMembers(t)
	nodes[3].signal(t, syscall.SIGTERM)
	require.Zero(t, nodes[3].end(t))
	m.good("member", "address", "n3="+m.port(5, 2))
	start(t, append([]string{"server", "--dir", filepath.Join(m.dir, "n3"), "--id", "n3", "--engine", "btree",
		"--client", m.port(5, 1), "--peer", m.port(5, 2), "--admin", m.port(5, 3)}, m.initial()...)...)
	m.awaitJoiner(4, "n4")
	m.good("member", "add", "n4="+m.port(4, 2))
	for _, leader := range []string{"n3", "n4", "n1"} {
		eventually(t, leader+" leads", func() bool {
			return m.run("transfer", "--to", leader).status == 0 && m.list("kv").Leader == leader
		})
		for _, asked := range []int{1, 2, 4, 5} {
			m.good("put", "k", leader, "--endpoints", m.port(asked, 1))
		}
	}
}
