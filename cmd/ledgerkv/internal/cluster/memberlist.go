package cluster

import (
	"context"
	"encoding/hex"
	"flag"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
)

// memberJSON is a member of a group as it is printed.
type memberJSON struct {
	ID        string `json:"id"`
	Peer      string `json:"peer"`
	Client    string `json:"client,omitempty"`
	Role      string `json:"role"`
	Leader    bool   `json:"leader,omitempty"`
	Promote   bool   `json:"promote,omitempty"`
	Replaces  string `json:"replaces,omitempty"`
	Priority  uint16 `json:"priority"`
	Lag       uint64 `json:"lag"`
	HeardMS   int64  `json:"heard_ms"`
	Directory string `json:"directory,omitempty"`
}

// MembershipJSON is a group's membership as it is printed.
type MembershipJSON struct {
	Group   string       `json:"group"`
	Leader  string       `json:"leader"`
	Term    uint64       `json:"term"`
	Index   uint64       `json:"configuration_index"`
	CTerm   uint64       `json:"configuration_term"`
	Joint   bool         `json:"joint"`
	Members []memberJSON `json:"members"`
}

func memberListVerb() cli.Verb {
	return cli.Verb{
		Name:  "member list",
		Short: "list the members of each group",
		Long: `Lists the members of each group, as reported by the group's leader. Each line shows a member's role,
its leader priority and the UUID of its data directory. The UUID is shown as a dash until it is
recorded in the group's membership.

LAG is the number of entries that the member has not confirmed to this leader. HEARD is the time
since the member last responded. HEARD also restarts from zero when the leader resets its timers,
for example after an election or an idle period.

Changing several voters at once, as in a replacement, takes an intermediate step (Raft's joint
configuration). During that step, a voter that is being removed is shown as "leaving", and a voter
that is becoming a learner is shown as "voter until demoted".`,
		Examples: [][2]string{
			{"@ member list", "print a table"},
			{"@ member list -o json",
				`prints {"groups":[{"group","leader","members":[{"id","role","priority","lag","heard_ms",...}]}]}`},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var conn connect.Flags
			var out output.Format
			conn.Define(flags, "")
			out.Define(flags)
			return func(ctx context.Context, call *cli.Call) error {
				return conn.With(ctx, func(ctx context.Context, c *client.Client) error {
					groups, err := selectedGroups(ctx, &conn, c)
					if err != nil {
						return err
					}
					var all []MembershipJSON
					for _, g := range groups {
						m, err := c.LeaderMembers(ctx, g)
						if err != nil {
							return fmt.Errorf("group %s: %w", g, err)
						}
						all = append(all, newMembershipJSON(g, m))
					}
					if out == output.JSON {
						return output.WriteJSON(call.Out, map[string][]MembershipJSON{"groups": all})
					}
					return printMemberships(call.Out, all)
				})
			}
		},
	}
}

// selectedGroups returns the group that --group names, or all groups.
func selectedGroups(ctx context.Context, c *connect.Flags, cl *client.Client) ([]string, error) {
	if c.Group != "" {
		return []string{c.Group}, nil
	}
	return groupNames(ctx, cl)
}

func newMembershipJSON(group string, m client.Members) MembershipJSON {
	out := MembershipJSON{
		Group: group, Leader: m.Leader, Term: m.Term, Index: uint64(m.Configuration.Index),
		CTerm: m.Configuration.Term, Joint: m.Joint,
	}
	for _, x := range m.Members {
		j := memberJSON{
			ID: x.ID, Peer: x.Peer, Client: x.Client, Role: roleOf(x), Leader: x.ID == m.Leader,
			Promote: x.Promote, Replaces: x.Replaces, Priority: x.Priority, HeardMS: -1,
			Lag: uint64(m.Last), Directory: hex.EncodeToString(x.Directory),
		}
		if x.Known {
			j.Lag, j.HeardMS = lagOf(m, x), x.Heard.Milliseconds()
		}
		out.Members = append(out.Members, j)
	}
	return out
}

// lagOf returns how many log entries a member is not known to have on disk.
func lagOf(m client.Members, x client.Member) uint64 { return uint64(m.Last - min(x.Match, m.Last)) }

// roleOf names a member's role.
func roleOf(m client.Member) string {
	switch {
	case m.Voter:
		return "voter"
	case m.Leaves:
		return "leaving"
	case m.WasVoter:
		return "voter until demoted"
	}
	return "learner"
}

func printMemberships(w io.Writer, all []MembershipJSON) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "GROUP\tNODE\tADDRESS\tROLE\tPRIORITY\tLAG\tHEARD\tDIRECTORY")
	for _, g := range all {
		for _, m := range g.Members {
			role, heard := m.Role, "-"
			switch {
			case m.Leader:
				role, heard = role+", leads", "itself"
			case m.HeardMS >= 0:
				heard = (time.Duration(m.HeardMS) * time.Millisecond).String() + " ago"
			}
			if m.Promote {
				role += ", to be a voter"
			}
			if m.Replaces != "" {
				role += " instead of " + m.Replaces
			}
			fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%d\t%d\t%s\t%s\n",
				output.OrDash(g.Group), output.OrDash(m.ID), m.Peer, role, m.Priority, m.Lag, heard, output.OrDash(m.Directory))
		}
	}
	return t.Flush()
}
