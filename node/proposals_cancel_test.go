package node

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
)

// A call that ends with its context leaves its entry in the queue. The caller reuses its buffer.
func TestACancelledProposalDoesNotReadItsBodyAgain(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for name, propose := range map[string]func(*Group, [][]byte) error{
		"Propose": func(g *Group, bodies [][]byte) error {
			_, err := g.Propose(ctx, bodies[0])
			return err
		},
		"ProposeWith": func(g *Group, bodies [][]byte) error {
			_, err := g.ProposeWith(ctx, bodies[0], ProposeOptions{Ack: AckLeader})
			return err
		},
		"ProposeBatch": func(g *Group, bodies [][]byte) error {
			_, err := g.ProposeBatch(ctx, bodies, ProposeOptions{})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHandNode(t, 1, handLog())
			h.lead()
			bodies := [][]byte{[]byte("first")}
			body := bodies[0]
			require.ErrorIs(t, propose(&Group{h.r}, bodies), ErrUncertain)
			require.Same(t, &body[0], &bodies[0][0], "the caller's list is as it was")
			copy(body, "later")
			bodies[0] = nil
			h.settle()
			reader := h.r.ledger.Reader(h.r.ledger.Last().Index)
			defer reader.Close()
			records, err := reader.Batch(h.r.ledger.Last().Index, 1<<20, nil)
			require.NoError(t, err)
			require.Equal(t, "first", string(records[0].Body))
		})
	}
}
