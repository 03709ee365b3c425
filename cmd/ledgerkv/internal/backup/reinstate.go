package backup

import (
	"context"
	"flag"
	"fmt"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/node"
)

func reinstateVerb() cli.Verb {
	return cli.Verb{
		Name:  "reinstate",
		Short: "let a node serve again that another cluster has stopped",
		Long: `A node stops, and refuses to start again, when it learns that its cluster was recovered without it,
or that it has formed a second cluster after losing its disk. This command removes that mark from a
stopped node's directory, and changes no data. The same cluster can't stop the node again.

Use it only if the other cluster was a trial or has been given up, and stop that cluster first.
Otherwise both accept writes.`,
		Examples: [][2]string{{"@ reinstate --dir /var/lib/ledgerkv/n2", "undo the effect of a trial recovery"}},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			dir := flags.String("dir", "", "data `directory` of the node (required)")
			return func(_ context.Context, call *cli.Call) error {
				if *dir == "" {
					return cli.Misuse("--dir is required: the directory of the stopped node")
				}
				if err := node.Reinstate(nil, *dir); err != nil {
					return err
				}
				_, err := fmt.Fprintf(call.Out, "reinstated the node in %s; start it with its usual command\n", *dir)
				return err
			}
		},
	}
}
