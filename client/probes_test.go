package client

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc/retry"
)

func TestSkippedEndpointsAreProbedInTurn(t *testing.T) {
	var mu sync.Mutex
	dials := map[string]int{}
	refuse := func(_ context.Context, address string) (net.Conn, error) {
		mu.Lock()
		defer mu.Unlock()
		dials[address]++
		return nil, errors.New("refused")
	}
	c, err := Open(Options{Endpoints: []string{"configured:1"}, MaxPause: time.Second, Dial: refuse})
	require.NoError(t, err)
	defer c.Close()
	c.noteListed() // Otherwise each dial first waits for a list of members.
	c.endpointAt("present:1")
	for _, address := range []string{"configured:1", "down:1", "down:2", "down:3"} {
		c.setStanding(c.endpointAt(address), retry.Unreachable)
	}
	for _, address := range []string{"departed:1", "departed:2"} {
		c.setStanding(c.endpointAt(address), retry.Departed)
	}
	for now := time.Second; now <= 6*time.Second; now += time.Second / 2 {
		c.probeSkipped(now)
		c.loops.Wait()
	}
	want := map[string]int{"configured:1": 6, "down:1": 2, "down:2": 2, "down:3": 2, "departed:1": 3, "departed:2": 3}
	require.Equal(t, want, dials)
}
