package main

import (
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestANodeJoinsThroughSeeds: it is refused by default, and joins once the member permits it.
func TestANodeJoinsThroughSeeds(t *testing.T) {
	t.Parallel()
	m := &members{session: session{t: t}, dir: t.TempDir(), base: freeBase(t)}
	m.endpoints = m.port(1, 1)
	first := m.server(1, "n1")
	m.good("put", "k", "v")
	m.server(2, "n2", "--seeds", m.port(1, 2)+","+m.port(2, 2)).line(t, "n2 pid=")
	readiness := func(want string) func() bool {
		return func() bool {
			_, text := page(t, m.port(2, 3), "/readyz")
			return strings.Contains(text, want)
		}
	}
	eventually(t, "the refusal", readiness("--allow-join"))

	first.signal(t, syscall.SIGKILL)
	<-first.done
	m.server(1, "n1", "--allow-join")
	eventually(t, "n2 is ready", readiness("ok\n"))
	for _, group := range []string{"kv", "log"} {
		require.Equal(t, []string{"n1 voter", "n2 voter"}, m.roles(group))
	}
}
