package client_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
)

func TestAWatchThatIsRefusedForLongEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClient(t, func(o *client.Options) { o.RetryTimeout = time.Second }, newPipeNode(t, "a", code(rpc.CodeBusy)))
		began := time.Now()
		var ended error
		for _, err := range c.Watch(t.Context(), client.WatchOptions{Revision: 1}) {
			ended = err
		}
		require.ErrorIs(t, ended, client.ErrUnavailable)
		require.GreaterOrEqual(t, time.Since(began), 30*time.Second)
	})
}
