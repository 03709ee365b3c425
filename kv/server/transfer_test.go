package server_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// The target may have been told to take over, so the answer must not say that nothing was done.
func TestATransferWhoseNodeClosesIsUncertain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		leads, follows := c.leader("kv")
		// Until the store has caught up, a node needs a majority to find out whether there are users.
		require.Eventually(t, func() bool {
			return !strings.Contains(strings.Join(leads.server.Unready(), "\n"), "group kv ")
		}, patience, time.Millisecond)
		for _, n := range c.nodes {
			if n != leads {
				c.Cut(leads.index, n.index)
			}
		}
		answered := make(chan error, 1)
		go func() {
			answered <- leads.conn.Call(c.context(), "kv", rpc.VerbTransfer, &rpc.TransferArgs{To: string(follows.id)}, &rpc.Empty{})
		}()
		require.Eventually(t, func() bool { // a leader that hands over refuses changes
			change, err := bridge.Group(leads.node.Group("kv")).SubmitChange(
				nil, &raft.EntryID{Index: 1 << 40}) // never made
			if err == nil {
				_, err = change.Wait(t.Context())
			}
			return errors.Is(err, node.ErrNotLeader)
		}, patience, time.Millisecond)
		require.NoError(t, leads.node.Close())

		var answer *rpc.Error
		require.ErrorAs(t, <-answered, &answer)
		require.Equal(t, rpc.CodeUncertain, answer.Code, answer.Message)
	})
}
