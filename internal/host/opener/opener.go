package opener

import (
	"context"
	"log/slog"

	"github.com/ledgerkv/ledgerkv/internal/host/hosted"
	"github.com/ledgerkv/ledgerkv/internal/host/lifetime"
	"github.com/ledgerkv/ledgerkv/internal/host/memory"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Host is what an Opener needs from the parts above it.
type Host interface {
	// Settings returns the current settings of the declared group at index i, which a reload may have changed.
	Settings(i int) hosted.Settings
	// Attach returns the store of a group that has just been opened.
	Attach(group *replica.Group, s hosted.Settings) (hosted.Store, error)
	// Addr returns the advertised address of one of the host's ports, or "".
	Addr(endpoint string) string
}

// Opener opens the groups of one node. Set all fields.
type Opener struct {
	Node *instance.Node
	// Settings are the node's options.
	Settings *node.Options
	// Factory opens the machines of the stores.
	Factory statemachine.Factory
	Log     *slog.Logger
	Life    *lifetime.Lifetime
	Groups  *hosted.List
	Memory  *memory.Account
	Monitor *monitor.Monitor
	Host    Host
}

// open opens a group and starts its jobs. The result has the error, if that fails.
func (o *Opener) open(s hosted.Settings) hosted.Group {
	g := hosted.Group{ID: s.ID, Name: s.Name, IsStore: s.Store}
	g.Replica, g.Store, g.Err = o.openReplica(s)
	return g
}

func (o *Opener) openReplica(s hosted.Settings) (group *replica.Group, store hosted.Store, err error) {
	if s.Store {
		s.Factory = o.Factory
	}
	o.Memory.SizeBuffers(&s.GroupOptions)
	if group, err = o.Node.OpenGroup(bridge.GroupOptions(s.GroupOptions)); err != nil {
		return nil, nil, err
	}
	o.Memory.ShareTail(group)
	if s.Store {
		if store, err = o.attach(group, s); err != nil {
			return nil, nil, err
		}
	}
	o.Life.GoWithNode("log leader changes", func(ctx context.Context) error { return o.logLeaders(ctx, group) })
	return group, store, nil
}

func (o *Opener) attach(group *replica.Group, s hosted.Settings) (hosted.Store, error) {
	store, err := o.Host.Attach(group, s)
	if err != nil {
		return nil, err
	}
	o.Life.GoWithNode("record the settings", func(ctx context.Context) error { return o.recordSettings(ctx, store) })
	if kept := o.Groups.Named(s.Name); kept.ID == s.ID && kept.Store != nil {
		// The host has started over, and the program still has this store. Its group leads to the new replica.
		kept.Store.ContinueAs(store)
		return kept.Store, nil
	}
	return store, nil
}
