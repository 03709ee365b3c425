package data

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"strings"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/input"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// headersFlag is the value of the flag --header, which may be repeated.
type headersFlag []model.Header

// String returns the headers as they were set.
func (h *headersFlag) String() string {
	var all []string
	for _, header := range *h {
		all = append(all, header.Name+"="+header.Value)
	}
	return strings.Join(all, ",")
}

// Set adds a header.
func (h *headersFlag) Set(s string) error {
	name, value, found := strings.Cut(s, "=")
	if !found || name == "" {
		return errors.New("expected NAME=VALUE")
	}
	*h = append(*h, model.Header{Name: name, Value: value})
	return nil
}

// streamAppend is the command "stream append".
type streamAppend struct {
	conn    connect.Flags
	out     output.Format
	key     string
	headers headersFlag
}

func streamAppendVerb() cli.Verb {
	return cli.Verb{
		Name: "stream append", Args: "NAME BODY...", Min: 2, Max: -1,
		Short: "append messages to a stream",
		Long: `Appends each BODY to the stream NAME as one message, all in one transaction, and prints the offset
and the revision of each message. The stream is created if it does not exist. One BODY may be -,
for standard input.

To write keys in the same transaction, or to make the append conditional, use "txn".`,
		Examples: [][2]string{
			{"@ stream append orders 'order 1 placed'", "append a message"},
			{"@ stream append orders --key o1 --header type=placed - < order.json",
				"read the body from standard input, and add a key and a header"},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var a streamAppend
			a.conn.Define(flags, "kv")
			a.out.Define(flags)
			flags.StringVar(&a.key, "key", "", "`key` to attach to each message")
			flags.Var(&a.headers, "header", "add a header, `NAME=VALUE`; may be repeated")
			return a.run
		},
	}
}

func (a *streamAppend) run(ctx context.Context, call *cli.Call) error {
	bodies, err := input.Arguments(ctx, call, call.Args[1:], input.BodyLimit)
	if err != nil {
		return err
	}
	var ops []model.Op
	for _, body := range bodies {
		message := model.Message{Key: []byte(a.key), Headers: a.headers, Body: body}
		ops = append(ops, model.AppendMessage(call.Args[0], message))
	}
	return a.conn.With(ctx, func(ctx context.Context, c *client.Client) error {
		result, err := c.Txn(ctx, client.Do(ops...))
		if err != nil {
			return err
		}
		input.WarnHiddenCharacters(call, "NAME")
		for _, r := range result.Results {
			if a.out == output.JSON {
				err = output.WriteJSONLine(call.Out, struct {
					Offset   uint64         `json:"offset"`
					Revision model.Revision `json:"revision"`
				}{r.Offset, result.Revision})
			} else {
				_, err = fmt.Fprintf(call.Out, "offset %d, revision %d\n", r.Offset, result.Revision)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}
