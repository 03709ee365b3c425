package node_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

func TestContradictoryJoinOptionsAreRejected(t *testing.T) {
	seeds := []string{"a:1"}
	for want, opts := range map[string]node.Options{
		"Options.Seeds needs":     {Seeds: seeds},
		"AllowJoin needs":         {AllowJoin: true},
		"it needs Options.Seeds":  {Listen: "b:1", Replace: "n2"},
		"needs a new ID":          {Listen: "b:1", Seeds: seeds, Replace: "n1"},
		"as host:port":            {Listen: "b:1", Seeds: []string{"n2=a:1"}},
		"first node of a new clu": {Seeds: seeds, Peers: []node.Peer{{ID: "n1", Address: "b:1"}}},
	} {
		opts.Dir = "data"
		require.ErrorContains(t, opts.Validate(), want)
	}
}

func TestRejoinOptionsAreChecked(t *testing.T) {
	seeds := []string{"host-a:7412"}
	for problem, opts := range map[string]node.Options{
		"needs other nodes to ask": {},
		"at most 55":               {ID: node.NodeID(strings.Repeat("n", 56)), Seeds: seeds},
		`expected the name "n2"`:   {ID: "n2~0123abcd", Seeds: seeds},
		"transport.Reconnector":    {Seeds: seeds, Transport: struct{ transport.Transport }{}},
	} {
		opts.Dir, opts.Listen, opts.Rejoin = "data", "host-b:7412", true
		require.ErrorContains(t, opts.Validate(), problem)
	}
}

func TestGroupOptionsAreChecked(t *testing.T) {
	require.NoError(t, logGroup().Validate())
	require.ErrorContains(t, node.GroupOptions{Name: "log"}.Validate(), "GroupOptions.ID is 0")
}

func TestOnlyANodeThatCanFormAClusterRestoresAsFounder(t *testing.T) {
	opts := node.Options{Dir: "data", Listen: "a:1", Seeds: []string{"a:1"}}
	require.True(t, opts.RestoresAsFounder())
	opts.Join = true
	require.False(t, opts.RestoresAsFounder())
}
