package integration_test

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// slowToOpen delays the opening of its group, as a large state would.
type slowToOpen struct {
	statemachine.Factory
	delay time.Duration
}

func (f slowToOpen) Open(place statemachine.Place) (statemachine.Machine, error) {
	time.Sleep(f.delay)
	return f.Factory.Open(place)
}

// slowFrontend delays its host between the opening of the node and that of the first group. It has no ports.
type slowFrontend struct {
	delay time.Duration
	first sync.Once
}

func (f *slowFrontend) Update() error {
	f.first.Do(func() { time.Sleep(f.delay) })
	return nil
}

func (*slowFrontend) Serve(string, net.Listener) error { return nil }

func (*slowFrontend) Shutdown(context.Context) error { return nil }

func (*slowFrontend) Close() error { return nil }

func TestTheLastWritesOfADroppedStoreOutlastASlowRestart(t *testing.T) {
	type delays struct{ frontend, group time.Duration }
	restarts := map[string]delays{"frontend": {frontend: 2 * time.Second}, "group": {group: time.Minute}}
	for name, restart := range restarts {
		t.Run(name, func(t *testing.T) {
			var delay delays
			configure := func(_ int, o *kv.HostOptions) {
				factory, err := kv.NewFactory(kv.BTree, kv.EngineOptions{})
				require.NoError(t, err)
				o.Groups = append(o.Groups, kv.MachineGroup(9, "large", slowToOpen{factory, delay.group}))
				start := func(*kv.Host) (kv.FrontendServer, error) { return &slowFrontend{delay: delay.frontend}, nil }
				o.Frontends = append(o.Frontends, kv.Frontend{Start: start})
				o.Node.KeepDropped = time.Second
			}
			withOptions(t, 1, kvtest.Options{}, configure, func(c *cluster) {
				_, err := c.Host(0).CreateGroup(c.ctx, kv.NewGroup{Name: "acme"})
				require.NoError(c.t, err)
				c.awaitBackup()
				c.bucket.down.Store(true)
				c.put("acme", "last")
				require.NoError(c.t, c.Host(0).DropGroup(c.ctx, "acme"))
				time.Sleep(5 * time.Second) // The outage outlasts KeepDropped.
				c.Crash(0)

				c.bucket.down.Store(false)
				delay = restart
				c.Restart(0)
				c.awaitBackup()
				_, err = c.Host(0).RestoreGroup(c.ctx, kv.GroupRestore{Name: "acme"})
				require.NoError(c.t, err)
				require.Equal(c.t, []string{"last"}, c.keys(c.Host(0).DB("acme"), kv.Linearizable))
			})
		})
	}
}
