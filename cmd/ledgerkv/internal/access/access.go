package access

import (
	"context"
	"flag"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// Command holds the flags shared by the user, role and token commands.
type Command struct {
	conn connect.Flags
	out  output.Format
	// force is the value of --force; see defineForce.
	force bool
}

// Define declares the flags.
func (a *Command) Define(flags *flag.FlagSet) {
	a.conn.Define(flags, "")
	flags.Lookup("group").Usage = "`name` of the store that holds the users " +
		"(default kv if it has users, or else the store with the lowest group ID)"
	a.out.Define(flags)
}

// with runs a change with a client of the store that --group names, or else of the one that holds the users.
func (a *Command) with(ctx context.Context, f func(context.Context, *client.Client) error) error {
	if a.conn.Group != "" {
		return withNamedStore(ctx, &a.conn, f)
	}
	return withUsers(ctx, &a.conn, f)
}

// defineList returns the cli.Verb.Define of a verb that prints rows of the access state, either as
// a JSON object with the single key name, or with printTable.
func defineList[T any](name string, rows func(state *access.State, args []string) []T,
	printTable func(io.Writer, []T)) func(*flag.FlagSet) func(context.Context, *cli.Call) error {
	return func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
		var cmd Command
		cmd.Define(flags)
		return func(ctx context.Context, call *cli.Call) error {
			return withUsers(ctx, &cmd.conn, func(ctx context.Context, c *client.Client) error {
				state, _, err := c.Access(ctx)
				if err != nil {
					return err
				}
				if authDisabled(state) {
					fmt.Fprintln(call.Err, "warning:", disabledNote(call))
				}
				if cmd.out == output.JSON {
					return output.WriteJSON(call.Out, map[string][]T{name: rows(state, call.Args)})
				}
				table := tabwriter.NewWriter(call.Out, 0, 0, 2, ' ', 0)
				printTable(table, rows(state, call.Args))
				return table.Flush()
			})
		}
	}
}

// change applies the changes that want returns, and prints done.
func (a *Command) change(
	ctx context.Context, call *cli.Call, done string, want func(*access.State) ([]access.Change, error),
) error {
	return a.with(ctx, func(ctx context.Context, c *client.Client) error {
		var nodes []client.NodeStatus
		enables := false
		err := c.UpdateAccess(ctx, func(state *access.State) ([]access.Change, error) {
			changes, err := want(state)
			if err != nil {
				return nil, err
			}
			next, _, err := state.Apply(changes)
			enables = err == nil && next.AuthEnabled() && !state.AuthEnabled()
			if enables {
				nodes = a.nodesOf(ctx, c)
			}
			return changes, nil
		})
		if err != nil {
			return err
		}
		if enables {
			done += awaitAuth(ctx, call, c, nodes)
		}
		if a.out == output.JSON {
			return output.WriteJSON(call.Out, map[string]bool{"done": true})
		}
		_, err = fmt.Fprintln(call.Out, done)
		return err
	})
}

// notFoundError returns the error for a user, role, token or quota that does not exist.
func notFoundError(text string, args ...any) error {
	return cli.Exit(cli.ExitNotFound, fmt.Errorf(text, args...))
}

// line returns a command line for the same users as call.
func line(call *cli.Call, verb string, args ...string) string {
	return connect.Line(call, verb, append(append(call.Given("group"), "--"), args...)...)
}

// checkRoles refuses roles that do not exist, which may be misspelt.
func checkRoles(call *cli.Call, state *access.State, roles []string) error {
	for _, name := range roles {
		if _, ok := state.Role(name); !ok {
			return notFoundError("there is no role %q; create it first: %s",
				name, line(call, "role set", name, "RULE..."))
		}
	}
	return nil
}

// formatTableTime formats a time for a table.
func formatTableTime(t time.Time, zero string) string {
	if t.IsZero() {
		return zero
	}
	return t.Local().Format("2006-01-02 15:04")
}
