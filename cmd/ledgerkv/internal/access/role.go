package access

import (
	"context"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// RoleJSON is a role as it is printed.
type RoleJSON struct {
	Name  string     `json:"name"`
	Rules []ruleJSON `json:"rules"`
}

// ruleJSON is a rule as it is typed, and its parts. It covers the keys in [From, To).
type ruleJSON struct {
	Rule       string   `json:"rule"`
	Rights     []string `json:"rights"`
	Group      string   `json:"group,omitempty"`
	From       *string  `json:"from,omitempty"`
	FromBase64 *string  `json:"from_base64,omitempty"`
	To         *string  `json:"to,omitempty"`
	ToBase64   *string  `json:"to_base64,omitempty"`
}

func describeRoles(state *access.State, _ []string) []RoleJSON {
	var roles []RoleJSON
	for _, r := range state.Roles() {
		j := RoleJSON{Name: r.Name, Rules: []ruleJSON{}}
		for _, rule := range r.Rules {
			x := ruleJSON{Rule: rule.String(), Rights: strings.Split(rule.Rights.String(), ","), Group: rule.Group}
			if len(rule.From) > 0 {
				x.From, x.FromBase64 = text.OrBase64(rule.From)
			}
			if len(rule.To) > 0 {
				x.To, x.ToBase64 = text.OrBase64(rule.To)
			}
			j.Rules = append(j.Rules, x)
		}
		roles = append(roles, j)
	}
	return roles
}

func printRoles(w io.Writer, roles []RoleJSON) {
	fmt.Fprintln(w, "ROLE\tRULE")
	for _, r := range roles {
		name := r.Name
		for _, rule := range r.Rules {
			fmt.Fprintf(w, "%s\t%s\n", name, rule.Rule)
			name = ""
		}
		if len(r.Rules) == 0 {
			fmt.Fprintf(w, "%s\t-\n", name)
		}
	}
}

func roleListVerb() cli.Verb {
	return cli.Verb{
		Name:  "role list",
		Short: "list roles and their rules",
		Long:  `Prints the roles with their rules, in the syntax of "role set". The command requires admin rights.`,
		Examples: [][2]string{
			{"@ role list", "print a table"},
			{"@ role list -o json", `prints {"roles":[{"name","rules":[{"rule","rights","group","from","to"}]}]}`},
		},
		Define: defineList("roles", describeRoles, printRoles),
	}
}

func roleSetVerb() cli.Verb {
	return cli.Verb{
		Name: "role set", Args: "ROLE RULE...", Min: 2, Max: -1,
		Short: "create or change a role",
		Long: `Creates ROLE or replaces its rules. With --add, the RULEs are added to an existing role instead.
With --drop, the RULEs are removed from the role. You can add a rule only for a group that
exists. The change also affects clients that are already connected.

A RULE has the form 'RIGHTS GROUP' or 'RIGHTS GROUP:KEYS'. If you omit GROUP, the rule applies to
all groups. Quote each RULE for the shell.

  'read kv:topics/orders'        one key
  'read,write kv:topics/*'       all keys that start with topics/
  'read kv:[a,c)'                the keys from a up to, but not including, c
  'lease kv'                     a whole group
  'read *'                       all groups

The rights are:

  read      get, range and watch keys; read streams; read and follow a log
  write     put and delete keys; append to streams and logs; delete streams and set their retention
  lease     use leases and sessions, which locks and elections need
  members   change the membership, transfer leadership
  admin     all of the above, and administer the group, including any users stored in it

In a store, KEYS restricts the rule's read and write rights to the matching keys and stream names.
In a log, KEYS is ignored. A rule with KEYS must grant read or write, and cannot grant members or
admin. A transaction requires the read right on the keys and streams in its comparisons. It also
requires the rights for every operation in both branches, whichever branch runs. The role admin is
built in and cannot be changed.`,
		Examples: [][2]string{
			{"@ role set orders 'read,write kv:topics/*'", "create a role with one rule"},
			{"@ role set orders --add 'write log'", "add a rule"},
			{"@ role set worker 'read,write kv:jobs/*' 'lease kv'", "allow locks under jobs/"},
		},
		Exits: map[int]string{cli.ExitNotFound: "--add or --drop did not find the role, or --drop did not find a rule"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var cmd Command
			cmd.Define(flags)
			add := flags.Bool("add", false, "add the rules to the role's existing ones")
			drop := flags.Bool("drop", false, "remove the rules from the role")
			return func(ctx context.Context, call *cli.Call) error {
				if *add && *drop {
					return cli.Misuse("expected --add or --drop, found both")
				}
				role := access.Role{Name: call.Args[0]}
				if err := text.CheckName(role.Name); err != nil {
					return cli.Misuse("expected the name of a role, found %s", text.Found(role.Name))
				}
				var err error
				if role.Rules, err = ruleArguments(call.Args[1:]); err != nil {
					return err
				}
				return cmd.setRole(ctx, call, role, *add, *drop)
			}
		},
	}
}

func ruleArguments(args []string) ([]access.Rule, error) {
	var rules []access.Rule
	for i, arg := range args {
		rule, err := access.ParseRule(arg)
		switch {
		case err != nil && i > 0:
			return nil, cli.Misuse("%v; if it belongs to the argument before it, put both in quotes together: '%s %s'",
				err, args[i-1], arg)
		case err != nil:
			return nil, cli.Misuse("%v", err)
		}
		rules = append(rules, rule)
	}
	return rules, nil
}

// setRole replaces a role's rules, or adds or drops some.
func (a *Command) setRole(ctx context.Context, call *cli.Call, role access.Role, add, drop bool) error {
	return a.change(ctx, call, "done", func(state *access.State) ([]access.Change, error) {
		next, found := state.Role(role.Name)
		same := func(rule access.Rule) func(access.Rule) bool {
			return func(other access.Rule) bool { return other.String() == rule.String() }
		}
		switch {
		case (add || drop) && !found:
			return nil, notFoundError("there is no role %q; omit --add and --drop to create it", role.Name)
		case !add && !drop:
			next = role
		}
		for _, rule := range role.Rules {
			has := slices.ContainsFunc(next.Rules, same(rule))
			switch {
			case drop && !has:
				return nil, notFoundError("the role %s does not have the rule %q", role.Name, rule)
			case drop:
				next.Rules = slices.DeleteFunc(next.Rules, same(rule))
			case add && !has:
				next.Rules = append(next.Rules, rule)
			}
		}
		return []access.Change{access.SetRole(next)}, nil
	})
}

func roleRemoveVerb() cli.Verb {
	return cli.Verb{
		Name: "role remove", Args: "ROLE...", Min: 1, Max: -1,
		Short: "remove roles",
		Long: `Removes roles. A role that a user still has cannot be removed; first take the role from its users
with "user withdraw".`,
		Examples: [][2]string{
			{"@ role remove orders", "remove a role"},
		},
		Exits: map[int]string{cli.ExitNotFound: "the role does not exist"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var cmd Command
			cmd.Define(flags)
			return func(ctx context.Context, call *cli.Call) error {
				return cmd.change(ctx, call, "removed "+strings.Join(call.Args, ", "), func(state *access.State) ([]access.Change, error) {
					var changes []access.Change
					for _, name := range call.Args {
						if name == access.AdminRole {
							return nil, fmt.Errorf("the role %s is built in and can't be removed", name)
						}
						if _, ok := state.Role(name); !ok {
							return nil, notFoundError("there is no role %q", name)
						}
						for _, u := range state.Users() {
							if slices.Contains(u.Roles, name) {
								return nil, fmt.Errorf("%s has the role; revoke it first: %s",
									u.Name, line(call, "user withdraw", u.Name, name))
							}
						}
						changes = append(changes, access.RemoveRole(name))
					}
					return changes, nil
				})
			}
		},
	}
}
