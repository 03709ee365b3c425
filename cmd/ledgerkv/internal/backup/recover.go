package backup

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/model"
)

func recoverVerb() cli.Verb {
	return cli.Verb{
		Name: "recover", Args: "DIR [OTHER_DIR...]", Min: 1, Max: 64,
		Short: "rebuild a cluster from a surviving node when the majority is lost",
		Long: `Turns the stopped node in DIR into a one-node cluster, by changing the files in DIR. The OTHER_DIRs
belong to other surviving nodes and are only read. Each group continues from the most up-to-date
usable copy of its log in any of the directories. The command prints the index, term and time of
each group's last recovered entry. Later writes that only the lost nodes held are gone.

In a group of kind "log", some entries may be damaged or missing in every copy, which leaves gaps in
the log. With --accept-damage, the command then keeps only the longest run of consecutive entries. A
run that follows a gap loses its first entry before the runs are compared.

Use this command only if a majority of the voters is permanently lost. Keep the other old members
stopped; the recovered node refuses their connections. If a majority of the old voters restart and
cannot reach the recovered node, they can elect a leader and continue as a second cluster.

Afterwards, start the recovered node with --allow-join. Then start each further node with an empty
directory and its usual settings, but without the "replace" setting. On each of these nodes, also
pass --allow-join and --join, and set --seeds to the recovered node's peer address.

A group that is placed only on nodes whose directories are not given is lost, and needs
--accept-damage. The command also rebuilds the cluster's catalog. To try a recovery, run the command
with --rehearsal on a copy of DIR.

The clock of the machine that runs this command must be correct, because the command uses the time
to raise each store's revision above the lost cluster's revisions. A watch that resumes from a
revision of the lost cluster fails. If the command is interrupted, run it again.`,
		Examples: [][2]string{
			{"@ recover --dry-run /var/lib/ledgerkv/n1", "show what would be kept"},
			{"@ recover /var/lib/ledgerkv/n1", "continue from the only survivor"},
			{"@ recover /var/lib/ledgerkv/n1 /mnt/n2", "also use a copy of another survivor's directory"},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var opts kv.RecoverOptions
			var out output.Format
			out.Define(flags)
			flags.BoolVar(&opts.DryRun, "dry-run", false, "change nothing, and print what would be done")
			flags.BoolVar(&opts.AcceptDamage, "accept-damage", false,
				"recover even if data must be discarded because no survivor has a usable copy")
			flags.BoolVar(&opts.Rehearsal, "rehearsal", false, rehearsalUsage)
			minimum := flags.Uint64("min-revision", 0,
				"raise each store to at least this `revision`, and proceed even if this machine's clock is "+
					"behind the timestamps of the recovered entries")
			const machineUsage = "a `group` that runs your own state machine instead of a store; may be repeated"
			flags.Var((*listValue)(&opts.Machines), "machine", machineUsage)
			return func(ctx context.Context, call *cli.Call) error {
				opts.Dir, opts.Others, opts.MinRevision = call.Args[0], call.Args[1:], kv.Revision(*minimum)
				return recoverNode(ctx, call, opts, out)
			}
		},
	}
}

func recoverNode(ctx context.Context, call *cli.Call, opts kv.RecoverOptions, out output.Format) error {
	report, err := kv.Recover(ctx, opts)
	if report == nil {
		return err
	}
	if errors.Is(err, node.ErrDamageNotAccepted) {
		err = errors.New("nothing was changed, because the recovery would give up the data that is reported as lost; " +
			"add another survivor's directory, or copy this one and run the command with --accept-damage")
	}
	j := newRecoveryJSON(report, err == nil && !opts.DryRun)
	if out == output.JSON {
		return errors.Join(err, output.WriteJSON(call.Out, j))
	}
	var text strings.Builder
	j.print(&text)
	if j.Recovered && opts.Rehearsal {
		fmt.Fprintf(&text, rehearsedText, j.Node, ClusterFileIn(opts.Dir).ID)
	} else if j.Recovered {
		fmt.Fprintf(&text, recoveredText, j.Node, j.Timeline)
		text.WriteString(takeOverText)
	} else if err == nil {
		text.WriteString("dry run: nothing was changed\n")
	}
	_, writeErr := io.WriteString(call.Out, text.String())
	return errors.Join(err, writeErr)
}

const rehearsalUsage = "make an unrelated cluster for a trial, which can't affect the original's nodes, " +
	"clients or archive"

const rehearsedText = `%s is now a rehearsal, unrelated to the original cluster.
Start it on other addresses, and add:
  --cluster-id %s
`

const takeOverText = `With the setting "archive", the node continues the old cluster's archive once that
cluster is gone. Otherwise, run this once the node is up:
  ledgerkv backup create --take-over ARCHIVE
If the archive is encrypted, add your --recipient.
`

// recoveredText names only the flags to add, because the directory need not hold the node's settings.
const recoveredText = `%[1]s is now a cluster of its own, in timeline %[2]d. Keep the old members down.
Start it with its usual command, and add:
  --allow-join
Then start each further node with an empty directory and its usual settings, and add:
  --allow-join --join --seeds PEER_ADDRESS_OF_%[1]s
`

// RecoveryJSON is the output of recover.
type RecoveryJSON struct {
	Recovered bool                 `json:"recovered"`
	Node      node.NodeID          `json:"node"`
	Timeline  node.Term            `json:"timeline"`
	Groups    []recoveredGroupJSON `json:"groups"`
	Notes     []string             `json:"notes,omitempty"`
}

type recoveredGroupJSON struct {
	Name    string        `json:"name"`
	From    node.NodeID   `json:"from,omitempty"`
	Index   node.Index    `json:"last_index"`
	Term    node.Term     `json:"last_term"`
	Time    time.Time     `json:"last_time,omitzero"`
	Missing []node.NodeID `json:"missing_voters,omitempty"`
	Lost    []string      `json:"lost,omitempty"`
}

func newRecoveryJSON(r *model.Recovery, recovered bool) RecoveryJSON {
	j := RecoveryJSON{Recovered: recovered, Node: r.Node, Timeline: r.Timeline, Notes: r.Notes}
	for _, g := range r.Groups {
		j.Groups = append(j.Groups, recoveredGroupJSON{
			Name: g.Name, From: g.From, Index: g.Last.Index, Term: g.Last.Term, Time: g.Time.UTC(),
			Missing: g.Missing, Lost: g.Lost,
		})
	}
	return j
}

func (j *RecoveryJSON) print(w *strings.Builder) {
	for _, g := range j.Groups {
		if g.Index == 0 {
			fmt.Fprintf(w, "%s: has no entries\n", g.Name)
		} else {
			fmt.Fprintf(w, "%s: continues after entry %d of term %d, written at %s, from %s\n",
				g.Name, g.Index, g.Term, g.Time.Format(time.RFC3339), g.From)
		}
		if len(g.Missing) > 0 {
			fmt.Fprintf(w, "  may be lost: later writes, if only the missing voters %v have them\n", g.Missing)
		}
		for _, lost := range g.Lost {
			fmt.Fprintf(w, "  lost: %s\n", lost)
		}
	}
	for _, note := range j.Notes {
		fmt.Fprintf(w, "note: %s\n", note)
	}
}
