//go:build long

package main

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
)

// groupLoad writes numbered keys to one store, and remembers which writes were acknowledged.
type groupLoad struct {
	name   string
	client *client.Client
	acked  []string
	count  atomic.Int64
	failed int
	stop   func()
}

func (s seeded) load(group string, pause time.Duration) *groupLoad {
	c, err := client.Open(client.Options{Endpoints: strings.Split(s.endpoints, ","), Group: group})
	require.NoError(s.t, err)
	ctx, cancel := context.WithCancel(s.t.Context())
	var writer sync.WaitGroup
	l := &groupLoad{name: group, client: c, stop: func() {
		cancel()
		writer.Wait()
	}}
	s.t.Cleanup(func() {
		l.stop()
		c.Close()
	})
	writer.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			key := fmt.Sprint(group, "/", i)
			if _, err := c.Put(ctx, []byte(key), []byte(key)); err == nil {
				l.acked = append(l.acked, key)
				l.count.Add(1)
			} else if ctx.Err() == nil {
				l.failed++
			}
			select {
			case <-time.After(pause):
			case <-ctx.Done():
			}
		}
	})
	return l
}

// awaitWrites waits until each of the stores has acknowledged another write.
func awaitWrites(t *testing.T, after string, loads []*groupLoad) {
	var before []int64
	for _, l := range loads {
		before = append(before, l.count.Load())
	}
	for i, l := range loads {
		eventually(t, l.name+" takes writes after "+after, func() bool { return l.count.Load() > before[i] })
	}
	t.Log(time.Now().Format(time.TimeOnly), "all stores take writes after", after)
}

func TestNothingIsLostWhileEveryNodeIsWipedAndReplaced(t *testing.T) {
	s := foundWithSeeds(&members{session: session{t: t}, base: freeBase(t), election: longElection})
	id := s.awaitCatalog(3)
	for i := 4; i <= 8; i++ {
		s.endpoints += "," + s.port(i, 1)
	}
	loads := []*groupLoad{s.load("kv", 10*time.Millisecond)}
	for i := 1; i <= 3; i++ {
		s.wipe(i)
		s.start(i)
		awaitWrites(t, "wiping "+s.name(i), loads)
	}
	s.start(4, 5)
	require.Equal(t, id, s.awaitCatalog(5))

	var doomed []*groupLoad
	for i := range 100 {
		name := fmt.Sprint("g", i)
		s.good("group", "create", name, "--replicas", "3")
		if l := s.load(name, time.Second); i%2 == 0 {
			loads = append(loads, l)
		} else {
			doomed = append(doomed, l)
		}
	}
	awaitWrites(t, "creating the groups", slices.Concat(loads, doomed))
	for _, l := range doomed {
		s.good("group", "drop", l.name)
		l.stop()
	}
	awaitWrites(t, "dropping half of them", loads)

	// Each original node is replaced in another way.
	s.wipe(1)
	s.launch(6, "--replace", "n1")
	s.awaitProbe(6, http.StatusOK, "")
	awaitWrites(t, "replacing n1", loads)
	s.wipe(2)
	s.awaitJoiner(7, "n7")
	s.good("member", "replace", "n2", "n7="+s.port(7, 2))
	awaitWrites(t, "replacing n2", loads)
	s.start(8)
	s.good("member", "remove", "n3")
	s.wipe(3)
	awaitWrites(t, "replacing n3", loads)

	require.Equal(t, id, s.awaitCatalog(5))
	groups := s.groupList()
	require.Len(t, groups, 52)
	for _, g := range groups {
		require.Subset(t, []string{"n4", "n5", "n6", "n7", "n8"}, g.Voters, g.Name)
		require.Len(t, g.Voters, map[bool]int{true: 5, false: 3}[g.Declared], g.Name)
	}
	requireAcknowledged(t, loads)
}

// requireAcknowledged stops the loads, and reads every write that was acknowledged.
func requireAcknowledged(t *testing.T, loads []*groupLoad) {
	for _, l := range loads {
		l.stop()
	}
	var acked, failed int
	for _, l := range loads {
		ctx := patient(t)
		for _, key := range l.acked {
			item, err := l.client.Get(ctx, []byte(key))
			require.NoError(t, err, key)
			require.Equal(t, key, string(item.Value))
			require.EqualValues(t, 1, item.Version, key)
		}
		acked += len(l.acked)
		failed += l.failed
	}
	t.Logf("all %d acknowledged writes were read; %d writes had failed", acked, failed)
}
