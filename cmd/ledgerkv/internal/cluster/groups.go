package cluster

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/units"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// needsAdmin ends the help of the group verbs.
const needsAdmin = `

You need a role with the rule "admin *".`

// groupCommand defines the flags that the group verbs share.
func groupCommand(
	flags *flag.FlagSet, run func(context.Context, *cli.Call, *client.Client, output.Format) error,
) func(context.Context, *cli.Call) error {
	return groupCommandWith(new(connect.Flags), flags, run)
}

// groupCommandWith is groupCommand for a verb that adjusts its connection.
func groupCommandWith(
	conn *connect.Flags, flags *flag.FlagSet, run func(context.Context, *cli.Call, *client.Client, output.Format) error,
) func(context.Context, *cli.Call) error {
	var out output.Format
	cli.DefineSome(flags, func(all *flag.FlagSet) { conn.Define(all, "") }, false, "group")
	out.Define(flags)
	return func(ctx context.Context, call *cli.Call) error {
		return conn.With(ctx, func(ctx context.Context, c *client.Client) error {
			switch err := run(ctx, call, c, out); {
			case errors.Is(err, client.ErrGroupExists):
				return cli.Exit(cli.ExitUnequal, err)
			case errors.Is(err, client.ErrNoGroup):
				return cli.Exit(cli.ExitNotFound, err)
			default:
				return err
			}
		})
	}
}

func groupCreateVerb() cli.Verb {
	return cli.Verb{
		Name: "group create", Args: "NAME", Min: 1, Max: 1,
		Short: "create a store or a log",
		Long: `Creates a store, or with --log a log, and waits until a majority of its nodes has opened it. NAME has
1 to 64 letters, digits, dots, underscores and dashes, and begins with a letter or a digit. Other
commands select the group with --group NAME.

By default the group is on all nodes, including those that join later. With --replicas or --nodes it
has a fixed number of replicas: when one of its nodes is removed, another node takes that replica.
The number of replicas and the retention cannot be changed later.` + needsAdmin,
		Examples: [][2]string{
			{"@ group create orders --replicas 3", "create a store on the three nodes with the fewest replicas"},
			{"@ group create events --log --nodes n1,n2,n3 --keep-for 7d", "create a log that keeps a week"},
		},
		Exits: map[int]string{cli.ExitUnequal: "the cluster has a group with this name"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var g model.NewGroup
			flags.BoolVar(&g.Log, "log", false, "create a log instead of a store")
			flags.IntVar(&g.Replicas, "replicas", 0,
				"`number` of nodes that hold the group (default those in --nodes, or else all)")
			nodes := flags.String("nodes", "", "voters that get a replica, as `ID,...`; the cluster chooses any others")
			flags.Var((*units.Lifetime)(&g.KeepFor), "keep-for",
				"keep a log's entries for this `duration`, such as 7d; "+
					"with --keep-bytes, the larger amount stays, unlike in a stream")
			flags.Var((*units.ByteSize)(&g.KeepBytes), "keep-bytes", "least `size` of log that trimming keeps, such as 10GiB")
			flags.Var((*units.Lifetime)(&g.KeepHistory), "keep-history",
				"keep a store's old revisions for this `duration` (default 10m)")
			flags.Var((*units.ByteSize)(&g.HistoryBytes), "keep-history-bytes",
				"limit on the `size` of a store's history (default 128MiB)")
			return groupCommand(flags, func(ctx context.Context, call *cli.Call, c *client.Client, out output.Format) error {
				g.Name = call.Args[0]
				if *nodes != "" {
					g.Nodes = strings.Split(strings.ReplaceAll(*nodes, " ", ""), ",")
				}
				return createGroup(ctx, call, c, g, out)
			})
		},
	}
}

func createGroup(ctx context.Context, call *cli.Call, c *client.Client, g model.NewGroup, out output.Format) error {
	switch err := g.Validate(); {
	case call.AnyGiven("replicas") && g.Replicas < 1:
		return cli.Misuse("expected --replicas of at least 1, found %d", g.Replicas)
	case !g.Log && g.KeepFor != 0:
		return cli.Misuse("--keep-for needs --log; for a store, use --keep-history")
	case err != nil:
		return cli.Misuse("%v", err)
	}
	created, err := c.CreateGroup(ctx, g)
	if err != nil {
		return err
	}
	if out == output.JSON {
		return output.WriteJSON(call.Out, created)
	}
	_, err = fmt.Fprintln(call.Out, "created", groupText(&created))
	return err
}

func groupListVerb() cli.Verb {
	return cli.Verb{
		Name:  "group list",
		Short: "list the stores and logs",
		Long: `Lists the cluster's groups and the nodes that hold them. A "declared" group comes from the nodes'
settings. If the cluster's catalog has no quorum, the command warns and prints what a
node last knew.` + needsAdmin,
		Examples: [][2]string{
			{"@ group list", "print a table"},
			{"@ group list -o json", `prints {"cluster_id","groups":[{"id","name","log","voters",...}]}`},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			return groupCommand(flags, listGroups)
		},
	}
}

func listGroups(ctx context.Context, call *cli.Call, c *client.Client, out output.Format) error {
	brief, cancel := context.WithTimeout(ctx, connect.StatusWait(ctx))
	defer cancel()
	nodes, err := c.Status(brief)
	if err != nil {
		return err
	}
	cluster := reportedCluster(nodes)
	if cluster.Unavailable == "" {
		if cluster, err = c.Cluster(ctx); err != nil {
			return err
		}
	}
	if cluster.Unavailable != "" {
		fmt.Fprintln(call.Err, "warning: the list may be outdated:", output.OrDash(cluster.Unavailable))
	}
	if out == output.JSON {
		groups := append([]model.GroupInfo{}, cluster.Groups...)
		return output.WriteJSON(call.Out, map[string]any{"cluster_id": cluster.ID, "groups": groups})
	}
	return printGroups(call.Out, cluster.Groups)
}

func printGroups(w io.Writer, groups []model.GroupInfo) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "GROUP\tKIND\tREPLICAS\tVOTERS\tLEARNERS\tNOTES")
	for _, g := range groups {
		replicas := "all"
		if g.Replicas > 0 {
			replicas = strconv.Itoa(g.Replicas)
		}
		var notes []string
		if g.Declared {
			notes = append(notes, "declared")
		}
		if g.Starting {
			notes = append(notes, "starting")
		} else if len(g.Voters) < g.IntendedVoters {
			notes = append(notes, fmt.Sprintf("has %d of %d voters", len(g.Voters), g.IntendedVoters))
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\n", output.OrDash(g.Name), groupKind(&g), replicas,
			output.OrDash(strings.Join(g.Voters, ",")), output.OrDash(strings.Join(g.Learners, ",")),
			output.OrDash(strings.Join(notes, ", ")))
	}
	return t.Flush()
}

func groupKind(g *model.GroupInfo) string {
	if g.Log {
		return "log"
	}
	return "store"
}

func groupText(g *model.GroupInfo) string {
	return fmt.Sprintf("the %s %s on %s", groupKind(g), output.OrDash(g.Name), output.OrDash(strings.Join(g.Voters, ", ")))
}

func groupDropVerb() cli.Verb {
	return cli.Verb{
		Name: "group drop", Args: "NAME", Min: 1, Max: 1,
		Short: "delete a store or a log",
		Long: `Deletes the group NAME with all its data, and waits until it accepts no more writes. Only a backup can
bring the data back; see "group restore". The name can be used again once the group's nodes have
confirmed the drop. They free the disk space after "keep_dropped".

To drop a group that the nodes' settings declare, confirm with --force. The first group and the
store that holds the users cannot be dropped.` + needsAdmin,
		Examples: [][2]string{{"@ group drop orders", "delete a group"}},
		Exits:    map[int]string{cli.ExitNotFound: "there is no such group"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			force := flags.Bool("force", false, "drop the group even if the nodes' settings declare it")
			return groupCommand(flags, func(ctx context.Context, call *cli.Call, c *client.Client, out output.Format) error {
				name := call.Args[0]
				cluster, err := c.Cluster(ctx)
				if err != nil {
					return err
				}
				declared := func(g model.GroupInfo) bool { return g.Name == name && g.Declared }
				switch i := slices.IndexFunc(cluster.Groups, declared); {
				case *force || i < 0:
				case i == 0: // The nodes refuse this, so --force would not help.
					return fmt.Errorf("%s can't be dropped, because it is the cluster's first group", output.OrDash(name))
				default:
					return fmt.Errorf("the nodes' settings declare %s, and dropping it deletes all its data: "+
						"pass --force to confirm that, unless it holds the users or the nodes require it", output.OrDash(name))
				}
				if err := c.DropGroup(ctx, name); err != nil {
					return err
				}
				if out == output.JSON {
					return output.WriteJSON(call.Out, map[string]string{"dropped": name})
				}
				_, err = fmt.Fprintln(call.Out, "dropped", output.OrDash(name))
				return err
			})
		},
	}
}

func groupRecoverVerb() cli.Verb {
	return cli.Verb{
		Name: "group recover", Args: "NAME", Min: 1, Max: 1,
		Short: "restart a placed group that has lost its majority",
		Long: `Restarts the group NAME from its most advanced surviving replica, while the cluster keeps running. Use
it only if most of the group's nodes can't return. Writes that only they held are lost. Without
--accept-loss, the command changes nothing, and says where the group would continue.

The surviving node copies its replica, so it needs the space. Without --timeout, the command waits
up to an hour for the copy, as long as that node answers.

The group gets a new ID, and regains its replicas by itself. Restart its clients.` + needsAdmin,
		Examples: [][2]string{{"@ group recover orders --accept-loss", "give up the writes of the lost nodes"}},
		Exits:    map[int]string{cli.ExitNotFound: "there is no such group"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var conn connect.Flags
			var r model.GroupRecovery
			flags.BoolVar(&r.AcceptLoss, "accept-loss", false, "give up the writes that only the lost nodes have")
			run := func(ctx context.Context, call *cli.Call, c *client.Client, out output.Format) error {
				r.Name = call.Args[0]
				recovered, err := c.RecoverGroup(ctx, r)
				if err != nil {
					return err
				}
				if out == output.JSON {
					return output.WriteJSON(call.Out, recovered)
				}
				_, err = fmt.Fprintln(call.Out, "recovered", groupText(&recovered))
				return err
			}
			command := groupCommandWith(&conn, flags, run)
			return func(ctx context.Context, call *cli.Call) error {
				if r.AcceptLoss && !call.AnyGiven("timeout") {
					if err := checkRecovery(ctx, &conn, call.Args[0]); err != nil {
						return err
					}
					conn.Timeout = recoveryCopyTime
				}
				return command(ctx, call)
			}
		},
	}
}

// recoveryCopyTime is how long "group recover" waits for the copy without --timeout. The node reports no progress, but
// the client gives up earlier if it stops answering.
const recoveryCopyTime = time.Hour

// checkRecovery asks for a recovery that changes nothing, so that a cluster that is down isn't retried for
// recoveryCopyTime. The recovery itself reports any other error.
func checkRecovery(ctx context.Context, conn *connect.Flags, name string) error {
	return conn.With(ctx, func(ctx context.Context, c *client.Client) error {
		_, err := c.RecoverGroup(ctx, model.GroupRecovery{Name: name})
		if errors.Is(err, client.ErrUnavailable) || errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		return nil
	})
}
