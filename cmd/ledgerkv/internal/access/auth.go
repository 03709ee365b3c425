package access

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// authDisabled reports whether a cluster allows everything although it has users.
func authDisabled(state *access.State) bool { return state.HasUsers() && !state.AuthEnabled() }

func disabledNote(call *cli.Call) string {
	return "authentication is disabled, so users have no effect until: " + line(call, "auth enable")
}

func authEnableVerb() cli.Verb {
	return cli.Verb{
		Name:  "auth enable",
		Short: "enable authentication in a cluster that already has users",
		Long: `Enables authentication in a cluster that already has users. Normally, adding the first user enables
authentication. However, it stays disabled when you import or restore the first users from a cluster
that had authentication disabled. Authentication also stays disabled when the first user is added
through the etcd port of a node that sets etcd_explicit_auth.

To prevent a lockout, at least one administrator must have a password or an unexpired token. This is
not required if you connect with an administrator's certificate. The command fails while a member
can't be reached, unless you pass --force.`,
		Examples: [][2]string{{"@ auth enable", "enable authentication"}},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var cmd Command
			cmd.Define(flags)
			cmd.defineForce(flags)
			return func(ctx context.Context, call *cli.Call) error {
				return cmd.change(ctx, call, "authentication is enabled", cmd.enableAuth)
			}
		},
	}
}

// defineForce declares --force for a verb that can enable authentication.
func (a *Command) defineForce(flags *flag.FlagSet) {
	flags.BoolVar(&a.force, "force", false,
		"enable authentication although a member can't be reached, and may serve anyone until it has caught up")
}

// forced returns changes that enable authentication, with the effect of --force.
func (a *Command) forced(changes ...access.Change) []access.Change {
	if a.force {
		return append(changes, access.Force())
	}
	return changes
}

func (a *Command) enableAuth(state *access.State) ([]access.Change, error) {
	switch {
	case !state.HasUsers():
		return nil, errors.New("there are no users; adding the first one enables authentication")
	case state.AuthEnabled():
		return nil, nil
	}
	return a.forced(access.EnableAuth()), nil
}

// confirmTimeout is how long a command that enables authentication waits for all nodes.
const confirmTimeout = 3 * time.Second

// nodesOf returns the argument for awaitAuth, or nil if no node responds.
func (a *Command) nodesOf(ctx context.Context, c *client.Client) []client.NodeStatus {
	ctx, cancel := context.WithTimeout(ctx, min(confirmTimeout, a.conn.Timeout/3))
	defer cancel()
	nodes, err := c.Status(ctx)
	if err != nil {
		return nil
	}
	return nodes
}

// awaitAuth warns of the nodes that may not know that authentication is enabled, because the change was forced or they
// have failed during it. It returns the words that restrict the report of success.
func awaitAuth(ctx context.Context, call *cli.Call, c *client.Client, nodes []client.NodeStatus) (where string) {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	names := "the other nodes"
	if nodes != nil {
		names = strings.Join(c.AwaitAuth(ctx, nodes), ", ")
	}
	if names == "" {
		return ""
	}
	fmt.Fprintf(call.Err, "warning: no confirmation from %s. Until a node has caught up, any client can read "+
		"its data; to prevent that, start it with --require-auth\n", names)
	return ", but perhaps not on " + names
}
