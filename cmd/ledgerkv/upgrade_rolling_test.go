//go:build long

package main

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
)

// TestRollingUpgrade replaces the nodes of the last release one at a time under load. In each mix
// of versions every node leads once. No call fails, nothing is lost, and the replicas stay equal.
// The cluster keeps one ID and its catalog.
func TestRollingUpgrade(t *testing.T) {
	t.Parallel()
	m, nodes := newMembersOf(t, *released)
	m.program = ""
	c, err := client.Open(client.Options{Endpoints: strings.Split(m.endpoints, ",")})
	require.NoError(t, err)
	defer c.Close()

	checkCoordination := coordinate(t, c)
	checkWrites := keepWriting(t, c)
	checkInitialWatch(t, c)
	for i := 1; i <= 3; i++ {
		nodes[i].signal(t, syscall.SIGTERM)
		require.Zero(t, nodes[i].end(t))
		nodes[i] = m.server(i, m.name(i), m.initial()...)
		nodes[i].line(t, m.name(i)+" pid=")
		eventually(t, m.name(i)+" is ready", func() bool {
			_, text := page(t, m.port(i, 3), "/readyz")
			return text == "ok\n"
		})
		for leader := 1; leader <= 3; leader++ {
			m.good("transfer", "--to", m.name(leader))
			value := fmt.Sprint(i, leader)
			runReleased(t, "put", "--endpoints", m.endpoints, "--timeout", patience.String(), "old-client", value)
			require.Equal(t, value, m.good("get", "old-client"))
			runReleased(t, "stream", "append", "--endpoints", m.endpoints, "--timeout", patience.String(),
				"mixed", value)
			offset := fmt.Sprint(3*(i-1) + leader - 1)
			require.Contains(t, m.good("stream", "tail", "mixed", "--from", offset, "--follow=false"), value)
		}
		m.sameState(c, 1, 2, 3)
		checkCoordination()
	}
	m.awaitCatalog(3)
	m.good("group", "create", "upgraded")
	groups := m.groupList()
	for _, name := range []string{"kv", "log", "upgraded"} {
		require.Equal(t, []string{"n1", "n2", "n3"}, groups[name].Voters, name)
	}
	m.good("put", "k", "new", "--group", "upgraded")
	m.checkFirstStream(c)
	m.sameState(c, 1, 2, 3)
	checkCoordination()
	checkWrites()
}
