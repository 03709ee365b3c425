package replica

import (
	"io"
	"log/slog"
	"runtime"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A node that is closed while it loads a large snapshot ends soon; the next start loads all of it.
// The steps are reported with their bytes.
func TestCloseEndsAnOpening(t *testing.T) {
	store := eager()
	store.Factory = counters{ballast: slices.Repeat([][]byte{make([]byte, fillBytes)}, 4)}
	h := newHandNode(t, 1, store)
	h.lead()
	h.submit("x")
	h.settle()
	require.NotZero(t, h.r.snapshots.newest().index)
	require.NoError(t, h.Close())

	closed := make(chan error, 1)
	var steps []model.Opening
	open := func(each func(*wholeNode, model.Opening)) (*wholeNode, error) {
		var n *wholeNode
		n, err := openNode(config.Options{Dir: "data", FS: h.disk, Manual: true,
			Logger: slog.New(slog.NewTextHandler(io.Discard, nil)),
			Hooks:  model.Hooks{Opening: func(_ raft.GroupID, _ string, o model.Opening) { each(n, o) }}})
		require.NoError(t, err)
		_, err = n.OpenGroup(store)
		return n, err
	}
	_, err := open(func(n *wholeNode, o model.Opening) {
		steps = append(steps, o)
		if o.Step == "loading the snapshot" && !n.IsClosing() {
			go func() { closed <- n.Close() }()
			for !n.IsClosing() {
				runtime.Gosched()
			}
		}
	})
	require.ErrorIs(t, err, config.ErrClosed)
	require.NoError(t, <-closed)
	require.Equal(t, model.Opening{}, steps[0])
	last := steps[len(steps)-1]
	require.Equal(t, uint64(fillBytes), last.Done, "it went on after Close")
	require.Greater(t, last.Total, uint64(4*fillBytes))

	n, err := open(func(*wholeNode, model.Opening) {})
	require.NoError(t, err)
	require.NotZero(t, n.Group(store.Name).Applied())
	require.NoError(t, n.Close())
}
