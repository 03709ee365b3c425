package bridge

import (
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node"
)

// Node returns the node behind a public handle.
func Node(n *node.Node) *instance.Node { return (*instance.Handle)(n).Node() }

// PublicNode returns the public handle of a node.
func PublicNode(n *instance.Node) *node.Node { return (*node.Node)(n.Handle()) }

// Group returns the group behind a public handle.
func Group(g *node.Group) *replica.Group { return (*replica.Group)(g) }

// PublicGroup returns the public handle of a group.
func PublicGroup(g *replica.Group) *node.Group { return (*node.Group)(g) }

// Options returns the options of a node with a user's settings.
func Options(o node.Options) config.Options { return config.Options{Settings: config.Settings(o)} }

// GroupOptions returns the options of a replica with a user's settings.
func GroupOptions(o node.GroupOptions) config.GroupOptions {
	return config.GroupOptions{GroupSettings: config.GroupSettings(o)}
}
