package rpc_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/wire"
)

// A node that says nothing is asked for a sign of life, and again, and given up after the time
// given, whenever it is looked at.
func TestASilentNodeIsAsked(t *testing.T) {
	t.Parallel()
	p := rpc.Timeouts{Silence: 3 * time.Second}
	asked := 0
	for quiet := time.Duration(0); ; {
		over, ask, next := p.Check(quiet)
		if over {
			require.Equal(t, p.Silence, quiet)
			break
		}
		if ask {
			asked++
		}
		require.Positive(t, next)
		quiet += next
	}
	require.Equal(t, 2, asked)
	over, _, _ := p.Check(time.Hour)
	require.True(t, over)
}

// When a client's running requests use all its memory, the node stops reading and sends keep-alives.
func TestABusyNodeShowsLife(t *testing.T) {
	t.Parallel()
	g := newGate()
	p := listen(t, rpc.ServerOptions{Handler: g, Budget: budget.New(128 << 10)})
	conn := dialRaw(t, p.address)
	w := wire.NewWriter(conn, wire.Limits{MaxBody: 1 << 20})
	require.NoError(t, w.Append(1, true, plainHello(t)))
	for id := range 5 { // of which three fit
		require.NoError(t, w.Append(3, true, msgpackOf(t, []any{id + 1, 1, 0, "g", 0}), msgpackOf(t, []any{nil, []byte("x")})))
	}
	require.NoError(t, w.Flush())
	r := wire.NewReader(conn, wire.Limits{MaxHead: 1 << 10, MaxBody: 1 << 10})
	welcome, err := r.Next()
	require.NoError(t, err)
	require.EqualValues(t, 2, welcome.Kind)
	life, err := r.Next()
	require.NoError(t, err)
	require.EqualValues(t, 4, life.Kind)
	require.Equal(t, msgpackOf(t, []any{0, 0, false, 0}), life.Head, "an answer to request 0")
	close(g.door("x"))
}
