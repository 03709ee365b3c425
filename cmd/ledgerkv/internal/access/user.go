package access

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/server"
)

// userJSON is a user as it is printed.
type userJSON struct {
	Name  string   `json:"name"`
	Roles []string `json:"roles"`
	// Tokens is how many tokens the user has.
	Tokens int `json:"tokens"`
}

func userListVerb() cli.Verb {
	return cli.Verb{
		Name:  "user list",
		Short: "list users",
		Long: `Prints each user's name, roles and number of tokens. A password counts as a token. The command
requires admin rights.`,
		Examples: [][2]string{
			{"@ user list", "print a table"},
			{"@ user list -o json", `prints {"users":[{"name","roles","tokens"}]}`},
		},
		Define: defineList("users", describeUsers, printUsers),
	}
}

func describeUsers(state *access.State, _ []string) []userJSON {
	users := []userJSON{}
	for _, u := range state.Users() {
		users = append(users, userJSON{u.Name, append([]string{}, u.Roles...), len(state.User(u.Name).Tokens)})
	}
	return users
}

func printUsers(w io.Writer, users []userJSON) {
	if len(users) == 0 {
		fmt.Fprintln(w, "no users: authentication is disabled, so every client may do everything")
		return
	}
	fmt.Fprintln(w, "USER\tROLES\tTOKENS")
	for _, u := range users {
		fmt.Fprintf(w, "%s\t%s\t%d\n", u.Name, output.OrDash(strings.Join(u.Roles, ",")), u.Tokens)
	}
}

func userAddVerb() cli.Verb {
	return cli.Verb{
		Name: "user add", Args: "NAME[=ROLE,...]...", Min: 1, Max: -1,
		Short: "add users",
		Long: `Adds users, each with the roles listed after its name. A user can authenticate with a token from
"token create", over TLS or loopback. If the cluster asks for client certificates, a user can
instead present a certificate from "cert client NAME".

Adding the first user enables authentication. In that same command, add a user for every active
client, so that none is locked out. One of the first users must have the role admin. The command
prints a token for one of the new administrators. It prints no token if your client certificate
already authenticates you as one of them. If you pass no certificate, the token is for the first
administrator that you list.

Adding the first user fails while a member can't be reached, unless you pass --force.`,
		Examples: [][2]string{
			{"(umask 077; @ user add root=admin > root.token)",
				"add the first user; then pass --token-file root.token"},
			{"@ user add root=admin billing=orders", "add the first users, including one for a running client"},
			{"@ user add alice", "add a user without any roles"},
		},
		Exits: map[int]string{cli.ExitNotFound: "a role does not exist"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var cmd Command
			cmd.Define(flags)
			cmd.defineForce(flags)
			return func(ctx context.Context, call *cli.Call) error {
				var users []access.User
				for _, arg := range call.Args {
					u, err := userArgument(arg)
					if err != nil {
						return err
					}
					users = append(users, u)
				}
				return cmd.with(ctx, func(ctx context.Context, c *client.Client) error {
					return addUsers(ctx, c, &cmd, users, call)
				})
			}
		},
	}
}

// userArgument parses NAME=ROLE,... . It splits at the last =, because a name may contain one.
func userArgument(arg string) (access.User, error) {
	u := access.User{Name: arg}
	if i := strings.LastIndexByte(arg, '='); i >= 0 {
		u.Name = arg[:i]
		u.Roles = strings.FieldsFunc(arg[i+1:], func(r rune) bool { return r == ',' })
	}
	if err := text.CheckName(u.Name); err != nil || u.Name == "" {
		return u, cli.Misuse("expected the name of a user, found %s", text.Found(u.Name))
	}
	return u, nil
}

// addUsers creates users. It also creates a token if no client could log in without one.
func addUsers(ctx context.Context, c *client.Client, cmd *Command, users []access.User, call *cli.Call) error {
	var admin string // an administrator among the first users
	var token newToken
	var disabled bool
	var nodes []client.NodeStatus
	add := func(state *access.State) ([]access.Change, error) {
		var changes []access.Change
		for _, u := range users {
			if state.User(u.Name) != nil {
				return nil, fmt.Errorf("%s is a user already; to add roles, run: %s",
					u.Name, line(call, "user grant", u.Name, "ROLE"))
			}
			if err := checkRoles(call, state, u.Roles); err != nil {
				return nil, err
			}
			changes = append(changes, access.SetUser(u))
		}
		admin, disabled = "", authDisabled(state)
		if state.HasUsers() {
			return changes, nil
		}
		if admin = firstAdmin(users, cmd.conn.Identity.Name()); admin == "" {
			return nil, fmt.Errorf("adding the first user enables authentication, "+
				"so one of the first users must be an administrator: %s",
				line(call, "user add", users[0].Name+"=admin"))
		}
		nodes = cmd.nodesOf(ctx, c)
		if admin != cmd.conn.Identity.Name() || token.text != "" {
			token.make(admin)
			changes = append(changes, access.SetToken(token.Token))
		}
		return cmd.forced(changes...), nil
	}
	err := c.UpdateAccess(ctx, add)
	var refused *client.InvalidError
	if admin != "" && token.text == "" && errors.As(err, &refused) && refused.Field == "user" &&
		!errors.Is(err, client.ErrUncertain) {
		// The cluster does not ask for the certificate.
		token.make(admin)
		err = c.UpdateAccess(ctx, add)
	}
	if errors.Is(err, client.ErrUncertain) && token.text != "" {
		// If the users were added, this token may be the only way into the cluster.
		fmt.Fprintln(call.Err, "The users may have been added. If so, you need the following token to log in.")
		return errors.Join(err, token.print(call))
	}
	if err != nil {
		return err
	}
	if disabled {
		fmt.Fprintln(call.Err, "warning:", disabledNote(call))
	}
	added := AddedJSON{Users: userNames(users), First: admin != "", Token: token.describe()}
	where := ""
	if added.First {
		where = awaitAuth(ctx, call, c, nodes)
	}
	return cmd.printAdded(call, added, admin, where, &token)
}

func (a *Command) printAdded(call *cli.Call, added AddedJSON, admin, where string, token *newToken) error {
	if a.out == output.JSON {
		return output.WriteJSON(call.Out, added)
	}
	if admin == "" {
		_, err := fmt.Fprintf(call.Out, "added %s\n", strings.Join(added.Users, ", "))
		return err
	}
	fmt.Fprintf(call.Err, "added %s. Authentication is now enabled%s.\n", strings.Join(added.Users, ", "), where)
	if token.text == "" && a.conn.TLS.Cert == "" {
		fmt.Fprintf(call.Err, "%s is authenticated by the secret\n", admin)
		return nil
	}
	if token.text == "" {
		fmt.Fprintf(call.Err, "%s is authenticated by the certificate %s\n", admin, a.conn.TLS.Cert)
		return nil
	}
	return token.print(call)
}

// AddedJSON is the output of "user add". First is true if the cluster had no users before.
type AddedJSON struct {
	Users []string   `json:"users"`
	First bool       `json:"first,omitempty"`
	Token *TokenJSON `json:"token,omitempty"`
}

func userNames(users []access.User) []string {
	var all []string
	for _, u := range users {
		all = append(all, u.Name)
	}
	return all
}

// firstAdmin returns a user with the role admin: preferred, if that is one of them.
func firstAdmin(users []access.User, preferred string) string {
	found := ""
	for _, u := range users {
		if slices.Contains(u.Roles, access.AdminRole) && (found == "" || u.Name == preferred) {
			found = u.Name
		}
	}
	return found
}

func userRemoveVerb() cli.Verb {
	return cli.Verb{
		Name: "user remove", Args: "NAME...", Min: 1, Max: -1,
		Short: "remove users",
		Long: `Removes users with their tokens and quotas. If authentication remains enabled, the nodes end those
users' watches and log reads. The users' certificates are not revoked.

While authentication is enabled, at least one user with the role admin must remain, unless you
remove all users. Removing all users disables authentication and requires --open.`,
		Examples: [][2]string{
			{"@ user remove alice", "remove a user"},
		},
		Exits: map[int]string{cli.ExitNotFound: "the user does not exist"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var cmd Command
			cmd.Define(flags)
			open := flags.Bool("open", false, "allow removing the last user, which disables authentication")
			return func(ctx context.Context, call *cli.Call) error {
				return cmd.change(ctx, call, "removed "+strings.Join(call.Args, ", "), func(state *access.State) ([]access.Change, error) {
					gone := map[string]bool{}
					var changes []access.Change
					for _, name := range call.Args {
						if _, err := userOf(state, name); err != nil {
							return nil, err
						}
						gone[name] = true
						changes = append(changes, access.RemoveUser(name))
					}
					if len(gone) == len(state.Users()) && !*open {
						return nil, errors.New("removing the last user disables authentication; " +
							"pass --open to confirm that")
					}
					if len(gone) == len(state.Users()) && state.AuthEnabled() {
						changes = append(changes, access.DisableAuth())
					}
					return changes, nil
				})
			}
		},
	}
}

func userOf(state *access.State, name string) (*access.Subject, error) {
	if u := state.User(name); u != nil {
		return u, nil
	}
	return nil, notFoundError("there is no user %q", name)
}

func userGrantVerb() cli.Verb {
	return userRolesVerb("user grant", "grant roles to a user",
		`Adds roles to the user NAME. The roles also apply to the user's open connections.`, "grant alice orders",
		"the user or a role does not exist",
		func(call *cli.Call, roles []string, state *access.State, args []string) ([]string, error) {
			for _, role := range args {
				if !slices.Contains(roles, role) {
					roles = append(roles, role)
				}
			}
			return roles, checkRoles(call, state, args)
		})
}

func userWithdrawVerb() cli.Verb {
	return userRolesVerb("user withdraw", "revoke roles from a user",
		`Removes roles from the user NAME. With authentication enabled, the nodes end any watches and log
reads that the user's remaining roles do not allow.`, "withdraw alice orders",
		"the user does not exist, or lacks one of the roles",
		func(_ *cli.Call, roles []string, _ *access.State, args []string) ([]string, error) {
			for _, role := range args {
				if !slices.Contains(roles, role) {
					return nil, notFoundError("the user does not have the role %q", role)
				}
			}
			return slices.DeleteFunc(roles, func(role string) bool { return slices.Contains(args, role) }), nil
		})
}

// userRolesVerb is a verb that changes the roles of a user.
func userRolesVerb(
	name, short, long, example, notFound string,
	roles func(call *cli.Call, before []string, state *access.State, args []string) ([]string, error),
) cli.Verb {
	return cli.Verb{
		Name: name, Args: "NAME ROLE...", Min: 2, Max: -1, Short: short, Long: long,
		Examples: [][2]string{{"@ user " + example, short}},
		Exits:    map[int]string{cli.ExitNotFound: notFound},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var cmd Command
			cmd.Define(flags)
			return func(ctx context.Context, call *cli.Call) error {
				return cmd.change(ctx, call, "done", func(state *access.State) ([]access.Change, error) {
					u, err := userOf(state, call.Args[0])
					if err != nil {
						return nil, err
					}
					next, err := roles(call, slices.Clone(u.Roles), state, call.Args[1:])
					return []access.Change{access.SetUser(access.User{Name: u.Name, Roles: next})}, err
				})
			}
		},
	}
}

func userRecoverVerb() cli.Verb {
	return cli.Verb{
		Name: "user recover", Args: "NAME --dir DIR", Min: 1, Max: 1,
		Short: "regain administrator access from a node's machine",
		Long: `Gives the user NAME the role admin, creating the user if necessary, and prints a new token for that
user. Use this command when no administrator can log in. The command fails if authentication is
disabled, unless the node sets require_auth: then it enables authentication.

Run the command as root or as the system user that runs the node; you need no rights in the cluster.
The command writes a request into DIR, and the node applies the request and logs a warning. The
store that holds the users must have a quorum.`,
		Examples: [][2]string{
			{"(umask 077; @ user recover root --dir /var/lib/ledgerkv/n1 > root.token)",
				"run this on the machine of n1"},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var out output.Format
			out.Define(flags)
			dir := flags.String("dir", "",
				"data `directory` of a running node; it must host the store that holds the users (required)")
			timeout := flags.Duration("timeout", 30*time.Second, "how long to wait for the node")
			return func(ctx context.Context, call *cli.Call) error {
				user, err := userArgument(call.Args[0])
				switch {
				case err != nil:
					return err
				case len(user.Roles) > 0:
					return cli.Misuse("expected a name alone, found %q: the role is admin", call.Args[0])
				case *dir == "":
					return cli.Misuse("--dir is required: the directory of a running node")
				case *timeout <= 0:
					return cli.Misuse("--timeout can't be %v: expected more than 0", *timeout)
				}
				limited, cancel := context.WithTimeout(ctx, *timeout)
				defer cancel()
				var token newToken
				token.make(user.Name)
				err = server.Recover(limited, *dir, user.Name, token.Hash)
				switch {
				case errors.Is(err, server.ErrNoNode):
					return fmt.Errorf("%w; start it, and try again: %s server --dir %s",
						err, output.ProgramName(), output.ShellQuoted(*dir))
				case errors.Is(err, context.DeadlineExceeded):
					return fmt.Errorf("the node has not applied the request within %v: "+
						"is a majority of the nodes running? See the node's log", *timeout)
				case err != nil:
					return err
				case out == output.JSON:
					return output.WriteJSON(call.Out, token.describe())
				}
				return token.print(call)
			}
		},
	}
}
