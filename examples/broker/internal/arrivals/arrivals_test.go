package arrivals

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/node"
)

func TestAConnectionWaitsAtItsShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, flooder, other := NewQueue(), new(remoting.Conn), new(remoting.Conn)
		add := func(from *remoting.Conn, bytes int) error {
			return q.Add(&Arrival{From: from, Bytes: bytes, Stored: func(error) {}})
		}
		added, ended := 0, make(chan error)
		go func() {
			for ; ; added++ {
				if err := add(flooder, 1<<20); err != nil {
					ended <- err
					return
				}
			}
		}()
		synctest.Wait()
		require.Equal(t, 8, added)
		require.Len(t, q.Take(), 4)
		synctest.Wait()
		require.Equal(t, 12, added)

		for range 256 {
			require.NoError(t, add(other, 1<<10))
		}
		require.NoError(t, add(new(remoting.Conn), 16<<20), "one arrival can exceed the share")
		require.NoError(t, add(nil, 2<<20))
		require.NoError(t, add(nil, 2<<20), "the broker's own messages never wait")
		require.ErrorIs(t, add(new(remoting.Conn), 4<<20), node.ErrBusy)
		q.Close()
		require.ErrorIs(t, <-ended, node.ErrNotLeader)
	})
}

func TestTheConnectionsOfOneHostCannotFillTheQueue(t *testing.T) {
	q := NewQueue()
	add := func(host string) error { return q.Add(&Arrival{From: new(remoting.Conn), Host: host, Bytes: 4 << 20}) }
	for range 6 {
		require.NoError(t, add("a"))
	}
	require.ErrorIs(t, add("a"), node.ErrBusy)
	require.NoError(t, add("b"))
	q.Take()
	require.NoError(t, add("a"))
}
