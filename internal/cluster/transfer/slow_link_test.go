package transfer_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/cluster/transfer"
	"github.com/ledgerkv/ledgerkv/raft"
)

// The link buffers all chunks, as a socket does, so the sender is never busy. A chunk takes longer than RetryAfter,
// or than QuietTimeout.
func TestBufferedChunksAreSentOnce(t *testing.T) {
	t.Parallel()
	for _, chunkTime := range []time.Duration{2100 * time.Millisecond, 8 * time.Second, 45 * time.Second} {
		n := newNetwork(t, "a", "b")
		var link []letter
		n.start("b", transfer.OffersOptions{}, transfer.FetchesOptions{
			Links: arriving(func() bool { return chunkTime > 20*time.Second && len(link) > 0 }),
		})
		n.lose = func(l letter) bool {
			if l.from == "a" {
				link = append(link, l)
			}
			return l.from == "a"
		}
		m, data := n.bigImage("a")
		n.offer("a", "b", 5, m)
		for busy := time.Duration(0); len(n.sent) == 0; {
			n.step(100 * ms)
			busy += 100 * time.Millisecond
			for len(link) > 0 && (link[0].frame.Body == nil || busy >= chunkTime) {
				if link[0].frame.Body != nil {
					busy = 0
				}
				n.mail = append(n.mail, link[0])
				link = link[1:]
			}
		}
		require.NoError(t, n.sent[0].Err, chunkTime)
		require.Empty(t, n.failed, chunkTime)
		requireImage(t, n.stores["b"], m, data)
		require.Equal(t, 40, n.chunks["b"], chunkTime)
	}
}

// arriving returns the same answer for all peers.
type arriving func() bool

func (a arriving) Arriving(raft.NodeID) bool { return a() }
