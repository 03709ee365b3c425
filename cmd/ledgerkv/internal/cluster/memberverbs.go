package cluster

import (
	"context"
	"flag"
	"strconv"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
)

// repeatable is part of the help of every verb that changes members.
const repeatable = `

The command changes the whole cluster, unless you select one group with --group. A group with a fixed
number of replicas keeps that number. If the command is interrupted, run it again to finish.`

// checksMajority is part of the help of every verb that may change the voters.
const checksMajority = `

Before changing the set of voters, the leader checks that a majority of the new set responds.
--force skips this check.`

func memberAddVerb() cli.Verb {
	return cli.Verb{
		Name: "member add", Args: "NODE=HOST:PORT", Min: 1, Max: 1,
		Short: "add a node",
		Long: `Adds the node whose peer port is HOST:PORT. Start the node first with "ledgerkv server --join". By
default the node joins as a learner. It becomes a voter automatically once it has caught up, unless
its disk is full.

With --voter, the leader first checks that a majority of the new set of voters responds. In a store
that holds stream messages, only nodes that have caught up count toward that majority. --force skips
this check. In a group from "group create", the node gets its replica before its vote.` + repeatable,
		Examples: [][2]string{
			{"@ member add n4=host-d:7412", "add a voter, which starts as a learner"},
			{"@ member add n4=host-d:7412 --no-promote", "add a permanent learner, such as a read replica"},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var c MemberCommand
			c.Define(flags)
			c.defineForce(flags)
			voter := flags.Bool("voter", false,
				"add the node as a voter immediately; writes may stall until it has caught up")
			stays := flags.Bool("no-promote", false, "keep the node a learner")
			return func(ctx context.Context, call *cli.Call) error {
				id, address, err := newNodeAt(call.Args[0])
				if err != nil {
					return err
				}
				if *voter && *stays {
					return cli.Misuse("expected --voter or --no-promote, found both")
				}
				c.changesVoters = *voter // a learner is promoted only once it answers and has caught up
				return c.run(ctx, call, addNode(id, address, *voter, !*stays))
			}
		},
	}
}

func nodeAt(argument string) (id, address string, err error) {
	peers, err := config.ParsePeers(argument)
	if err != nil {
		return "", "", cli.Misuse("expected NODE=HOST:PORT, found %q: %w", argument, err)
	}
	if len(peers) != 1 {
		return "", "", cli.Misuse("expected NODE=HOST:PORT, found %q", argument)
	}
	return peers[0].ID, peers[0].Peer, nil
}

// newNodeAt is nodeAt for a node that is to be added. It also checks the ID, which is permanent.
func newNodeAt(argument string) (id, address string, err error) {
	id, address, err = nodeAt(argument)
	if odd := config.CheckID(id); err == nil && odd != nil {
		err = cli.Misuse("%s can't be the name of a node: %w", text.OnLine([]byte(id)), odd)
	}
	return id, address, err
}

func memberReplaceVerb() cli.Verb {
	return cli.Verb{
		Name: "member replace", Args: "OLD NEW=HOST:PORT", Min: 2, Max: 2,
		Short: "replace a lost node",
		Long: `Replaces OLD, a node that has lost its directory or its machine. Start NEW first with "ledgerkv
server --join", under an ID that was never used. Once NEW has caught up, it becomes a voter and OLD
is removed, in one membership change. That change is postponed while NEW's disk is full. If OLD is a
learner, it is removed at once, and NEW takes its place as a learner.

If NEW is a voter already, the command only removes OLD. If both OLD and NEW are voters, the leader
first checks that a majority of the remaining voters responds. --force skips this check.` + repeatable,
		Examples: [][2]string{{"@ member replace n2 n4=host-b:7412", "replace n2 with n4"}},
		Exits:    map[int]string{cli.ExitNotFound: "a group has neither OLD nor NEW as a member"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var c MemberCommand
			c.Define(flags)
			c.defineForce(flags)
			return func(ctx context.Context, call *cli.Call) error {
				id, address, err := newNodeAt(call.Args[1])
				if err != nil {
					return err
				}
				if id == call.Args[0] {
					return cli.Misuse("expected a new name for the new node: "+
						"%s belongs permanently to the directory that was lost", id)
				}
				return c.run(ctx, call, replaceNode(call.Args[0], id, address))
			}
		},
	}
}

// memberVerb completes a verb without flags of its own.
func memberVerb(v cli.Verb, newGoal func(args []string) (goal, error)) cli.Verb {
	return goalVerb(v, (*MemberCommand).Define, newGoal)
}

// voterVerb is memberVerb for a verb that may change the voters.
func voterVerb(v cli.Verb, newGoal func(args []string) (goal, error)) cli.Verb {
	v.Long += checksMajority
	return goalVerb(v, func(c *MemberCommand, flags *flag.FlagSet) {
		c.Define(flags)
		c.defineForce(flags)
	}, newGoal)
}

func goalVerb(v cli.Verb, define func(*MemberCommand, *flag.FlagSet), newGoal func([]string) (goal, error)) cli.Verb {
	v.Min = 1
	v.Long += repeatable
	v.Define = func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
		var c MemberCommand
		define(&c, flags)
		return func(ctx context.Context, call *cli.Call) error {
			w, err := newGoal(call.Args)
			if err != nil {
				return err
			}
			return c.run(ctx, call, w)
		}
	}
	return v
}

func memberRemoveVerb() cli.Verb {
	return voterVerb(cli.Verb{
		Name: "member remove", Args: "NODE", Max: 1,
		Short: "remove a node",
		Long: `Removes a node. You can remove a node that is down, but a majority of the group's voters must be
working. If the node leads a group, it steps down once its removal is committed. When the node has
left all groups, stop its process. Do not reuse the node's ID with another data directory.

The drop of a group waits for the group's lost nodes until you remove them. If you have removed such a
node before the drop, remove it again with --force. That succeeds for any NODE, even an unknown one.`,
		Examples: [][2]string{{"@ member remove n3", "remove n3 from all groups"}},
		Exits:    map[int]string{cli.ExitNotFound: "NODE is not a member of any selected group"},
	}, func(args []string) (goal, error) { return removeNode(args[0]), nil })
}

func memberPromoteVerb() cli.Verb {
	return voterVerb(cli.Verb{
		Name: "member promote", Args: "NODE", Max: 1,
		Short: "make a learner a voter",
		Long: `Makes a learner a voter without waiting for it to catch up. If "member replace" added the learner to
replace a voter, that voter is removed. A store that holds stream messages refuses to promote a
learner that has not caught up, unless you pass --force.`,
		Examples: [][2]string{{"@ member promote n4", "make n4 a voter"}},
		Exits:    map[int]string{cli.ExitNotFound: "NODE is missing from a selected group"},
	}, func(args []string) (goal, error) {
		return changeEach(args, args[0]+" is a voter", func(m client.Member) bool { return m.Voter },
			func(id string) client.MemberChange { return client.MemberChange{Kind: client.PromoteMember, ID: id} }), nil
	})
}

func memberDemoteVerb() cli.Verb {
	return voterVerb(cli.Verb{
		Name: "member demote", Args: "NODE", Max: 1,
		Short:    "make a voter a learner",
		Long:     `Makes a voter a learner. A learner replicates and serves data, but does not vote.`,
		Examples: [][2]string{{"@ member demote n3", "make n3 a learner"}},
		Exits:    map[int]string{cli.ExitNotFound: "NODE is missing from a selected group"},
	}, func(args []string) (goal, error) {
		return changeEach(args, args[0]+" is a learner", func(m client.Member) bool { return !m.Voter },
			func(id string) client.MemberChange { return client.MemberChange{Kind: client.DemoteMember, ID: id} }), nil
	})
}

func memberAddressVerb() cli.Verb {
	return memberVerb(cli.Verb{
		Name: "member address", Args: "NODE=HOST:PORT", Max: 1,
		Short: "change a node's peer address",
		Long: `Changes the peer address of a node that has moved with its data directory. Before you restart the
node, replace its old peer, client and admin addresses everywhere in its flags and config.json,
including --peers, --clients and --seeds. The node announces its client address when it connects to
the other nodes.`,
		Examples: [][2]string{{"@ member address n3=host-e:7412", "n3 has moved to host-e"}},
		Exits:    map[int]string{cli.ExitNotFound: "NODE is missing from a selected group"},
	}, func(args []string) (goal, error) {
		id, address, err := nodeAt(args[0])
		g := changeEach([]string{id}, id+" is at "+address, func(m client.Member) bool { return m.Peer == address },
			func(id string) client.MemberChange {
				return client.MemberChange{Kind: client.SetAddress, ID: id, Address: address}
			})
		return g, err
	})
}

func priorityVerb() cli.Verb {
	return memberVerb(cli.Verb{
		Name: "priority", Args: "NODE=N...", Max: -1,
		Short: "set the preferred leaders",
		Long: `Sets the leader priority of nodes, from 0 (the default) to 255. If any voters have a higher priority
than the leader, the leader tries to transfer leadership to the one with the highest priority. It
does so only while it is healthy and not drained, and the group can accept writes. The leader
considers only voters that have disk space and have been up to date for a few seconds. A drained
voter declines the transfer. If the transfer fails, or if the old leader soon becomes leader again,
that leader doubles its delay between attempts, up to a limit.

Each group gets the priorities of those nodes that are its members, and its line lists them.`,
		Examples: [][2]string{{"@ priority n1=10 n2=5", "prefer n1 as leader, then n2"}},
		Exits:    map[int]string{cli.ExitNotFound: "NODE is not in the cluster, or not in the group that --group names"},
	}, func(args []string) (goal, error) {
		ids, values, err := pairs(args, "NODE=N with N from 0 to 255")
		if err != nil {
			return goal{}, err
		}
		numbers := map[string]uint16{}
		for i, id := range ids {
			n, err := strconv.ParseUint(values[i], 10, 8)
			if err != nil {
				return goal{}, cli.Misuse("expected a priority from 0 to 255 for %s, found %q", id, values[i])
			}
			numbers[id] = uint16(n)
		}
		return setPriorities(ids, numbers), nil
	})
}
