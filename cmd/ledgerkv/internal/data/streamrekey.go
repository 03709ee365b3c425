package data

import (
	"context"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

func streamRekeyVerb() cli.Verb {
	return cli.Verb{
		Name: "stream rekey", Args: "NAME CONSUMER", Min: 2, Max: 2,
		Short: "give a consumer its own idempotency keys",
		Long: `Makes the idempotency keys of CONSUMER of the stream NAME include the consumer's name, for the messages
that are appended from now on. Earlier messages keep their keys. Only a consumer that release 0.12
has created or run needs this, and running it with that release again brings the old keys back. You
need not stop the consumer.`,
		Examples: [][2]string{{"@ stream rekey orders billing", "stop sharing keys with the stream's other consumers"}},
		Exits:    map[int]string{cli.ExitNotFound: "the consumer does not exist"},
		Define: storeCommand(func(ctx context.Context, call *cli.Call, c *client.Client, out output.Format) error {
			changed, err := stream.Rekey(ctx, c, call.Args[0], call.Args[1])
			switch {
			case err != nil:
				return err
			case out == output.JSON:
				return output.WriteJSON(call.Out, map[string]any{"changed": changed})
			case changed:
				_, err = fmt.Fprintln(call.Out, "later messages get the consumer's own keys")
			default:
				_, err = fmt.Fprintln(call.Out, "the consumer already has its own keys")
			}
			return err
		}),
	}
}

// warnOfSharedKeys reports each consumer that gets the keys of an earlier one. The first of a stream can keep them.
func warnOfSharedKeys(call *cli.Call, all []consumerJSON) {
	first := map[string]string{}
	for _, c := range all {
		switch {
		case !c.OldKeys:
		case first[c.Stream] == "":
			first[c.Stream] = c.Name
		default:
			words := slices.Concat(call.Given("group"), []string{"--", c.Stream, c.Name})
			fmt.Fprintf(call.Err, "the consumers %s and %s of %q get the same idempotency keys; "+
				"to change them for later messages, run:\n  %s\n",
				first[c.Stream], c.Name, c.Stream, connect.Line(call, "stream rekey", words...))
		}
	}
}
