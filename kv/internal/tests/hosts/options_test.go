package hosts_test

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/secure"
)

// TestANodeWithEverythingByOptions: timings, hooks, snapshot bounds, a second store and a log need
// no call but Open.
func TestANodeWithEverythingByOptions(t *testing.T) {
	t.Parallel()
	for _, engine := range hosttest.Engines {
		t.Run(string(engine), func(t *testing.T) {
			t.Parallel()
			ctx := hosttest.Context(t)
			snapshots := make(chan node.GroupID, 100)
			opts := kv.Options{
				Dir: t.TempDir(), Engine: engine, Logger: hosttest.Quiet,
				NodeOptions: node.Options{ElectionTimeout: 100 * time.Millisecond,
					HeartbeatInterval: 20 * time.Millisecond, Hooks: node.Hooks{
						Image: func(group node.GroupID, event model.SnapshotEvent, _ node.Index) {
							if event == model.SnapshotMade {
								select {
								case snapshots <- group:
								default:
								}
							}
						},
					}},
				GroupOptions: node.GroupOptions{ImageEveryEntries: 10},
				Groups: []kv.GroupOptions{
					kv.StoreGroup(2, "offsets"),
					{GroupOptions: node.GroupOptions{ID: 3, Name: "commitlog", KeepBytes: 1 << 20}},
				},
			}
			s, err := kv.Open(opts)
			require.NoError(t, err)
			for range 20 {
				_, err = s.Put(ctx, b("a"), b("of the first"))
				require.NoError(t, err)
			}
			require.Equal(t, node.GroupID(1), <-snapshots)
			_, err = s.Host().Store("offsets").Put(ctx, b("a"), b("of the second"))
			require.NoError(t, err)
			log := s.Host().Group("commitlog")
			for role := (node.RoleState{}); !role.Ready; {
				role, err = log.AwaitRole(ctx, role.Seq)
				require.NoError(t, err)
			}
			_, err = log.Append(ctx, node.AppendOptions{}, b("message"))
			require.NoError(t, err)
			for _, other := range []string{"commitlog", "none"} {
				require.Nil(t, s.Host().Store(other), other)
			}
			require.Nil(t, s.Host().Group("none"))
			require.NoError(t, s.Host().Store("offsets").Close())
			require.NoError(t, s.Close())

			s, err = kv.Open(opts)
			require.NoError(t, err)
			defer func() { require.NoError(t, s.Close()) }()
			item, err := s.Host().Store("offsets").Get(ctx, b("a"))
			require.NoError(t, err, "closing a store of Options.Groups does nothing, and its data is there again")
			require.Equal(t, "of the second", string(item.Value))
			item, err = s.Get(ctx, b("a"))
			require.NoError(t, err)
			require.Equal(t, "of the first", string(item.Value))
		})
	}
}

func TestOptionsAreGivenInOnePlace(t *testing.T) {
	t.Parallel()
	factory, err := kv.NewFactory(kv.BTree, kv.EngineOptions{})
	require.NoError(t, err)
	client, err := secure.Load(secure.Options{})
	require.NoError(t, err)
	err = kv.Options{
		Dir:          "somewhere",
		NodeOptions:  node.Options{ID: "n2", TLS: client, ElectionTimeout: time.Second, HeartbeatInterval: time.Second},
		GroupOptions: node.GroupOptions{Name: "mine", Lease: time.Second, SegmentSize: 5},
		Groups: []kv.GroupOptions{
			kv.StoreGroup(1, "offsets"), kv.StoreGroup(0, "without an id"),
			{GroupOptions: node.GroupOptions{ID: 3, Name: "offsets", Factory: factory}, Store: true},
		},
	}.Validate()
	for _, fault := range []string{
		"Options.NodeOptions.ID is set, expected its zero value: set Options.Node",
		"expected at most a third of ElectionTimeout", "Options.TLS: secure: a node needs",
		`Options.GroupOptions.Name is set, expected its zero value: it is always "kv"`,
		"Options.GroupOptions.Lease is set", `group "kv": node: GroupOptions.SegmentSize is 5`,
		`found 1 twice: for "kv" and "offsets"`, `found "offsets" twice`,
		`group "without an id": node: GroupOptions.ID is 0`, `store "offsets" has a Factory`,
	} {
		require.ErrorContains(t, err, fault)
	}
}

var errBroken = errors.New("broken")

// updatedServer is a frontend without endpoints, which only follows the host's groups.
type updatedServer struct {
	update func() error
	closed bool
}

func (s *updatedServer) Update() error                  { return s.update() }
func (*updatedServer) Serve(string, net.Listener) error { return nil }
func (*updatedServer) Shutdown(context.Context) error   { return nil }

func (s *updatedServer) Close() error {
	s.closed = true
	return nil
}

func TestAPortThatFailsFailsOpen(t *testing.T) {
	t.Parallel()
	dir, port := t.TempDir(), &updatedServer{update: func() error { return errBroken }}
	for _, start := range []func(*kv.Host) (kv.FrontendServer, error){
		func(*kv.Host) (kv.FrontendServer, error) { return nil, errBroken },
		func(*kv.Host) (kv.FrontendServer, error) { return port, nil },
	} {
		_, err := kv.Open(kv.Options{Dir: dir, Logger: hosttest.Quiet, Frontends: []kv.Frontend{{Start: start}}})
		require.ErrorIs(t, err, errBroken)
	}
	require.True(t, port.closed)
	require.NoError(t, hosttest.Open(t, dir, kv.BTree).Close(), "everything was closed")
}

func TestSeedsAloneNameWhatIsMissing(t *testing.T) {
	opts := kv.Options{Dir: "somewhere", Node: "n1", Seeds: []string{"a:1"}}
	require.ErrorContains(t, opts.Validate(), "Options.Seeds needs Options.Listen")
	require.NotContains(t, opts.Validate().Error(), "Join")
	opts.Node = ""
	opts.Listen = "b:1"
	require.ErrorContains(t, opts.Validate(), "or set Options.Voters")
	opts.Voters = 3
	opts.Secret = oldSecret
	require.NoError(t, opts.Validate())
}
