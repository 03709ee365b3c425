package arrivals

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

// This test avoids synctest, so that the race detector runs it on several threads.
func TestParallelSendersKeepTheirOrder(t *testing.T) {
	const senders, each = 4, 200
	q := NewQueue()
	var running sync.WaitGroup
	for range senders {
		running.Go(func() {
			from := new(remoting.Conn)
			for size := 1; size <= each; size++ {
				assert.NoError(t, q.Add(&Arrival{From: from, Bytes: size}))
			}
		})
	}
	last := map[*remoting.Conn]int{}
	for taken := 0; taken < senders*each; {
		q.Await(t.Context(), 1, nil)
		for _, a := range q.Take() {
			last[a.From]++
			require.Equal(t, last[a.From], a.Bytes)
			taken++
		}
	}
	running.Wait()
}
