package monitor

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

// dialAllBut keeps a node from calling a peer, as if it had only that peer's old address.
func (w watched) dialAllBut(id node.NodeID) {
	peers := map[node.NodeID][]string{}
	for _, p := range w.n.Peers() {
		if p.ID != id {
			peers[p.ID] = p.Addresses
		}
	}
	w.transport.SetPeers(peers)
}

func TestARestartedNodeIsUnreadyWhileAFollowerCannotCallIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewNetwork()
		var followers []watched
		for _, w := range watchThree(t, network, node.Options{}) {
			if !w.n.Groups()[0].Role().Ready {
				followers = append(followers, w)
			}
		}
		moved, other := followers[0], followers[1]
		restart := func() {
			require.NoError(t, moved.n.Close())
			other.dialAllBut(moved.n.ID())
			moved = watch(t, network, moved.n.ID(), node.Options{Dir: moved.dir, Peers: threePeers})
			time.Sleep(3 * time.Second)
			moved.answers("/readyz", http.StatusServiceUnavailable, "has yet to connect to this node")
			other.answers("/readyz", http.StatusOK, "")
		}
		restart()
		other.dialAllBut("")
		time.Sleep(time.Second)
		moved.answers("/readyz", http.StatusOK, "")

		restart()
		time.Sleep(linkWait)
		moved.answers("/readyz", http.StatusOK, "")
	})
}
