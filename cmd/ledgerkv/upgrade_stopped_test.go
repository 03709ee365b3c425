//go:build upgrade

package main

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestAnOlderClusterIsUpgradedByStoppingAllNodes starts with release 0.11 or earlier, given by -released.
// A single upgraded node is refused, and both sides name the step. After that step, nothing is missing.
func TestAnOlderClusterIsUpgradedByStoppingAllNodes(t *testing.T) {
	t.Parallel()
	require.NotEmpty(t, *released, "run this test with .ci/check upgrade")
	const step = "a node runs beside the previous release only; stop all nodes, then upgrade them, " +
		"or upgrade one release at a time, through 0.12"
	m := &members{session: session{t: t}, dir: t.TempDir(), base: freeBase(t), program: *released, election: longElection}
	m.endpoints = m.port(2, 1) + "," + m.port(3, 1)
	nodes := map[int]*proc{}
	start := func(node int) { nodes[node] = m.server(node, m.name(node), m.initial()...) }
	stop := func(node int) {
		nodes[node].signal(t, syscall.SIGTERM)
		require.Zero(t, nodes[node].end(t))
	}
	put := func(key string) {
		runReleased(t, "put", "--endpoints", m.endpoints, "--timeout", patience.String(), key, "v")
	}
	startAll := func() {
		for i := 1; i <= 3; i++ {
			start(i)
		}
		for i := 1; i <= 3; i++ {
			nodes[i].line(t, m.name(i)+" pid=")
			eventually(t, m.name(i)+" is ready", func() bool {
				_, text := page(t, m.port(i, 3), "/readyz")
				return text == "ok\n"
			})
		}
	}
	startAll()
	put("before")

	stop(1)
	m.program = ""
	start(1)
	nodes[1].logged(t, "found 13 to 14: "+step) // It has called an older node.
	nodes[2].logged(t, step)
	nodes[3].logged(t, step)
	joiner := m.server(4, m.name(4), "--seeds", m.port(2, 2))
	joiner.logged(t, step)
	joiner.signal(t, syscall.SIGKILL)
	joiner.end(t)
	put("beside the refused node")

	for i := 1; i <= 3; i++ {
		stop(i)
	}
	startAll()
	m.awaitCatalog(3)
	require.Equal(t, "v", m.good("get", "before"))
	require.Equal(t, "v", m.good("get", "beside the refused node"))
	m.good("group", "create", "upgraded")
	m.good("put", "k", "new", "--group", "upgraded")
}
