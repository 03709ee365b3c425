package data

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/input"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/script"
	"github.com/ledgerkv/ledgerkv/internal/api/backup"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const txnHelp = `Reads a transaction from FILE or standard input and runs it atomically. If every "if" line is true,
the "then" lines run; otherwise the "else" lines run. The command prints which branch ran, followed
by the results of its operations.

Write one condition or operation per line. "else" takes the same operations as "then".

  if version|create|mod|value|lease KEY =|!=|<|> OPERAND
  if version|create|mod|value|lease --prefix PREFIX =|!=|<|> OPERAND
  if count --prefix PREFIX =|!=|<|> NUMBER
  if offset|generation STREAM =|!=|<|> NUMBER
  then put KEY VALUE
  then add KEY NUMBER
  then append STREAM BODY
  then get KEY
  then del KEY
  then del --prefix PREFIX
  then del --all
  then range PREFIX
  then txn             begins a nested transaction, which ends at the line "end"

Conditions see the state before the transaction. "create" and "mod" are the revisions at which the
key was created and last changed. For a missing key, "version", "create", "mod" and "lease" are 0,
and every condition on "value" is false. With --prefix, a condition other than "count" must be true
for every key with that prefix. If no key has the prefix, the condition is evaluated as for a
missing key. "count" is the number of keys that start with PREFIX. "offset" is the offset that the
stream's next message will get. "generation" is a number that changes when the stream is deleted and
created again. For a missing stream, "offset" and "generation" are 0.

"add" adds NUMBER to the value of KEY and prints the sum. NUMBER and the current value must both be
decimal int64 values, and the sum must not overflow. A missing key counts as 0. "append" appends a
message to a stream and prints the message's offset. A branch may write each key only once.

An unquoted word that starts with # begins a comment. Put a word in double quotes if it contains a
space or a double quote. Go string escapes work inside the quotes, as in "a\"b\"\n\xff".

Flags that select a read level, such as --local, require a read-only transaction.`

func txnVerb() cli.Verb {
	return cli.Verb{
		Name: "txn", Args: "[FILE]", Max: 1,
		Short: "run a transaction",
		Long:  txnHelp,
		Examples: [][2]string{
			{"printf 'if version lock = 0\\nthen put lock alice\\nelse get lock\\n' | @ txn",
				"create a key, or print its current value"},
			{"@ txn move.txn", "read the transaction from a file"},
		},
		Exits: map[int]string{cli.ExitUnequal: `a top-level condition was false, so the "else" lines ran`},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var conn connect.Flags
			var out output.Format
			conn.Define(flags, "kv")
			out.Define(flags)
			var read connect.ReadFlags
			read.Define(flags, &conn)
			return func(ctx context.Context, call *cli.Call) error {
				txn, err := readScript(ctx, call)
				if err != nil {
					return err
				}
				if txn.Level, err = read.Level(call); err != nil {
					return err
				}
				return conn.With(ctx, func(ctx context.Context, c *client.Client) error {
					r, err := c.Txn(ctx, txn)
					if err == nil {
						err = printTxn(call, out, r)
					}
					if err == nil && !r.Succeeded {
						return cli.Exit(cli.ExitUnequal, nil)
					}
					return err
				})
			}
		},
	}
}

func readScript(ctx context.Context, call *cli.Call) (model.Txn, error) {
	if len(call.Args) == 0 || call.Args[0] == "-" {
		txn, err := script.Parse(input.Reader(ctx, call))
		if err != nil {
			return txn, fmt.Errorf("standard input: %w", err)
		}
		return txn, nil
	}
	f, err := os.Open(call.Args[0])
	if err != nil {
		return model.Txn{}, err
	}
	defer f.Close()
	if info, err := os.Stat(call.Args[0]); err == nil && info.IsDir() {
		return model.Txn{}, fmt.Errorf("%s is a directory: expected a file", call.Args[0])
	}
	txn, err := script.Parse(f)
	if err != nil {
		return txn, fmt.Errorf("%s: %w", call.Args[0], err)
	}
	return txn, nil
}

// opJSON is an operation's result as it is printed.
type opJSON struct {
	Op      string        `json:"op"`
	Found   *bool         `json:"found,omitempty"`
	Item    *backup.Item  `json:"item,omitempty"`
	Deleted *uint64       `json:"deleted,omitempty"`
	Sum     *int64        `json:"sum,omitempty"`
	Offset  *uint64       `json:"offset,omitempty"`
	Items   []backup.Item `json:"items,omitempty"`
	More    bool          `json:"more,omitempty"`
	Txn     *txnJSON      `json:"txn,omitempty"`
}

// txnJSON is the result of a transaction.
type txnJSON struct {
	Succeeded bool     `json:"succeeded"`
	Revision  uint64   `json:"revision"`
	Results   []opJSON `json:"results"`
}

func newTxnJSON(r *model.TxnResult) *txnJSON {
	out := &txnJSON{r.Succeeded, uint64(r.Revision), []opJSON{}}
	for i := range r.Results {
		out.Results = append(out.Results, newOpJSON(&r.Results[i]))
	}
	return out
}

func printTxn(call *cli.Call, out output.Format, r model.TxnResult) error {
	if out == output.Text {
		return printTxnText(call.Out, &r)
	}
	return output.WriteJSON(call.Out, newTxnJSON(&r))
}

func newOpJSON(r *model.OpResult) opJSON {
	out := opJSON{Op: r.Kind.String()}
	switch r.Kind {
	case model.OpGet:
		out.Found = &r.Found
		if r.Found {
			item := backup.NewItem(r.Item, true)
			out.Item = &item
		}
	case model.OpDelete, model.OpDeleteRange:
		out.Deleted = &r.Deleted
	case model.OpAdd:
		out.Sum = &r.Sum
	case model.OpAppend:
		out.Offset = &r.Offset
	case model.OpRange:
		out.More = r.Range.More
		for _, item := range r.Range.Items {
			out.Items = append(out.Items, backup.NewItem(item, true))
		}
	case model.OpTxn:
		out.Txn = newTxnJSON(r.Txn)
	}
	return out
}

func printTxnText(w io.Writer, r *model.TxnResult) error {
	_, err := fmt.Fprintf(w, "%s, revision %d\n", branchOf(r), r.Revision)
	return errors.Join(err, printOps(w, r))
}

// branchOf names the branch that was carried out.
func branchOf(r *model.TxnResult) string {
	if r.Succeeded {
		return "then"
	}
	return "else"
}

func printOps(w io.Writer, r *model.TxnResult) (err error) {
	for i := range r.Results {
		if err != nil {
			return err
		}
		err = printOp(w, &r.Results[i])
	}
	return err
}

func printOp(w io.Writer, r *model.OpResult) error {
	var err error
	switch r.Kind {
	case model.OpPut:
		_, err = fmt.Fprintln(w, "put")
	case model.OpGet:
		if !r.Found {
			_, err = fmt.Fprintln(w, "get\tnot found")
			break
		}
		_, err = fmt.Fprintf(w, "get\t%s\t%s\n", text.OnLine(r.Item.Key), text.OnLine(r.Item.Value))
	case model.OpDelete, model.OpDeleteRange:
		_, err = fmt.Fprintf(w, "del\t%d\n", r.Deleted)
	case model.OpAdd:
		_, err = fmt.Fprintf(w, "add\t%d\n", r.Sum)
	case model.OpAppend:
		_, err = fmt.Fprintf(w, "append\t%d\n", r.Offset)
	case model.OpRange:
		for _, item := range r.Range.Items {
			if _, err = fmt.Fprintf(w, "range\t%s\t%s\n", text.OnLine(item.Key), text.OnLine(item.Value)); err != nil {
				return err
			}
		}
		if r.Range.More {
			_, err = fmt.Fprintln(w, "range\tand more")
		}
	case model.OpTxn:
		if _, err = fmt.Fprintf(w, "txn\t%s\n", branchOf(r.Txn)); err == nil {
			err = printOps(w, r.Txn)
		}
	}
	return err
}
