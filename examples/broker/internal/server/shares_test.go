package server

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

func TestOneHostCannotTakeAllGroups(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		fit, bytes int
		refusal    string
	}{
		{hostGroups, memberCost, "the remaining groups are kept for other hosts"},
		{hostMemberBytes >> 20, 1 << 20, "the subscriptions of host a take at most"},
	} {
		g := newGroups(func(string) bool { return true })
		connect := func(host string, group int) *member {
			conn := new(remoting.Conn)
			g.sessions[conn] = &session{ // no notification is sent while notifying is set
				host: host, members: map[*member]struct{}{}, changed: map[string]struct{}{}, notifying: true,
			}
			return &member{group: fmt.Sprint("g", group), client: host, conn: conn, bytes: c.bytes}
		}
		join := func(m *member) error {
			_, err := g.join(m)
			return err
		}
		for i := range c.fit {
			require.NoError(t, join(connect("a", i)))
		}
		require.ErrorContains(t, join(connect("a", c.fit)), c.refusal)
		require.NoError(t, join(connect("b", c.fit)))
		require.NoError(t, join(connect("a", 0)), "a member can reconnect")
	}
}
