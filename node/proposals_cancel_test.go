package node

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
)

// A call that ends with its context leaves its entry in the queue. The caller reuses its buffer.
func TestACancelledProposalDoesNotReadItsBodyAgain(t *testing.T) {
	for name, c := range map[string]struct {
		ack    Ack
		bodies [][]byte
	}{
		"one entry":      {AckQuorum, [][]byte{[]byte("first")}},
		"with AckLeader": {AckLeader, [][]byte{[]byte("first")}},
		"a batch":        {AckQuorum, [][]byte{[]byte("first"), []byte("second")}},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHandNode(t, 1, handLog())
			h.lead()
			bodies := c.bodies
			body := bodies[0]
			first := h.r.ledger.Last().Index + 1
			ctx, cancel := context.WithCancel(t.Context())
			cancel() // Append would not queue the entries now, so the test enters after that check.
			_, err := (&Group{h.r}).tryAppend(ctx, AppendOptions{Ack: c.ack}, nil, bodies)
			require.ErrorIs(t, err, ErrUncertain)
			require.Same(t, &body[0], &bodies[0][0], "the caller's list is as it was")
			copy(body, "later")
			bodies[0] = nil
			h.settle()
			reader := h.r.ledger.Reader(first)
			defer reader.Close()
			records, err := reader.Batch(first, 1<<20, nil)
			require.NoError(t, err)
			require.Equal(t, "first", string(records[0].Body))
		})
	}
}
