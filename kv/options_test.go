package kv_test

//lint:file-ignore SA1019 This file tests with the deprecated node.Options.Manual.

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/secure"
)

// TestANodeWithEverythingByOptions: timings, hooks, snapshot bounds, a second store and a log need
// no call but Open.
func TestANodeWithEverythingByOptions(t *testing.T) {
	t.Parallel()
	for _, engine := range kinds {
		t.Run(string(engine), func(t *testing.T) {
			t.Parallel()
			ctx := testContext(t)
			snapshots := make(chan node.GroupID, 100)
			opts := kv.Options{
				Dir: t.TempDir(), Engine: engine, Logger: quiet,
				NodeOptions: node.Options{ElectionTimeout: 100 * time.Millisecond,
					HeartbeatInterval: 20 * time.Millisecond, Hooks: node.Hooks{
						Image: func(group node.GroupID, event node.SnapshotEvent, _ node.Index) {
							if event == node.SnapshotMade {
								select {
								case snapshots <- group:
								default:
								}
							}
						},
					}},
				GroupOptions: node.GroupOptions{ImageEveryEntries: 10},
				Stores:       []node.GroupOptions{{ID: 2, Name: "offsets"}},
				Logs:         []node.GroupOptions{{ID: 3, Name: "commitlog", KeepBytes: 1 << 20}},
			}
			s, err := kv.Open(opts)
			require.NoError(t, err)
			for range 20 {
				_, err = s.Put(ctx, b("a"), b("of the first"))
				require.NoError(t, err)
			}
			require.Equal(t, node.GroupID(1), <-snapshots)
			_, err = s.Other("offsets").Put(ctx, b("a"), b("of the second"))
			require.NoError(t, err)
			log := s.Log("commitlog")
			for role := (node.RoleState{}); !role.Ready; {
				role, err = log.AwaitRole(ctx, role.Seq)
				require.NoError(t, err)
			}
			_, err = log.Append(ctx, node.AppendOptions{}, b("message"))
			require.NoError(t, err)
			for _, other := range []string{"kv", "commitlog", "none"} {
				require.Nil(t, s.Other(other), other)
			}
			for _, other := range []string{"kv", "offsets", "none"} {
				require.Nil(t, s.Log(other), other)
			}
			require.NoError(t, s.Other("offsets").Close())
			require.NoError(t, s.Close())

			s, err = kv.Open(opts)
			require.NoError(t, err)
			defer func() { require.NoError(t, s.Close()) }()
			item, err := s.Other("offsets").Get(ctx, b("a"))
			require.NoError(t, err, "closing a store of Options.Stores does nothing, and its data is there again")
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
		NodeOptions:  node.Options{ID: "n2", TLS: client, Manual: true, ElectionTimeout: time.Second, HeartbeatInterval: time.Second},
		GroupOptions: node.GroupOptions{Name: "mine", Lease: time.Second, SegmentSize: 5},
		Stores:       []node.GroupOptions{{ID: 1, Name: "offsets"}, {Name: "without an id"}},
		Logs:         []node.GroupOptions{{ID: 3, Name: "offsets", Factory: factory}},
	}.Validate()
	for _, fault := range []string{
		"Options.NodeOptions.ID is set, expected its zero value: set Options.Node", "Options.NodeOptions.Manual",
		"expected at most a third of ElectionTimeout", "Options.TLS: secure: a node needs",
		`Options.GroupOptions.Name is set, expected its zero value: it is always "kv"`,
		"Options.GroupOptions.Lease is set", `group "kv": node: GroupOptions.SegmentSize is 5`,
		`found 1 twice: for "kv" and "offsets"`, `found "offsets" twice`,
		`group "without an id": node: GroupOptions.ID is 0`, `log "offsets" has a Factory`,
	} {
		require.ErrorContains(t, err, fault)
	}
}

// brokenPort can be opened, but not serve.
type brokenPort struct{ closed bool }

var errBroken = errors.New("broken")

func (p *brokenPort) Address() string                     { return "127.0.0.1:7411" }
func (p *brokenPort) Serve(*node.Node, []kv.Served) error { return errBroken }
func (p *brokenPort) Close() error                        { p.closed = true; return nil }

func TestAPortThatFailsFailsOpen(t *testing.T) {
	t.Parallel()
	dir, port := t.TempDir(), &brokenPort{}
	for _, serve := range []func(node.Options) (kv.Port, error){
		func(node.Options) (kv.Port, error) { return nil, errBroken },
		func(node.Options) (kv.Port, error) { return port, nil },
	} {
		_, err := kv.Open(kv.Options{Dir: dir, Logger: quiet, Serve: serve})
		require.ErrorIs(t, err, errBroken)
	}
	require.True(t, port.closed)
	require.NoError(t, open(t, dir, kv.BTree).Close(), "everything was closed")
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
