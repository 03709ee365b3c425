package data

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/table/tableview"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// tableFlags are the flags that all table verbs have.
type tableFlags struct {
	conn     connect.Flags
	out      output.Format
	read     connect.ReadFlags
	revision *uint64
}

func (f *tableFlags) define(flags *flag.FlagSet) {
	f.conn.Define(flags, "kv")
	f.conn.DefineDir(flags)
	f.out.Define(flags)
	f.read.Define(flags, &f.conn)
	f.revision = revisionFlag(flags)
}

// withReader calls use with a reader. A table may be of any size, so --timeout applies to each request.
func (f *tableFlags) withReader(ctx context.Context, call *cli.Call, use func(*tableview.Reader) error) error {
	level, err := f.read.Level(call)
	if err != nil {
		return err
	}
	return f.conn.Read(ctx, call, func(_ context.Context, db model.DB) error {
		err := use(tableview.NewReader(timedDB{db, f.conn.Timeout}, tableview.Options{
			Revision: model.Revision(*f.revision), Level: level,
			Denied: func(err error) bool { return errors.Is(err, client.ErrDenied) },
		}))
		if _, ok := errors.AsType[*model.InvalidError](err); ok {
			return cli.Exit(cli.ExitMisuse, err)
		}
		return err
	})
}

// timedDB limits the time of each read.
type timedDB struct {
	db      model.DB
	timeout time.Duration
}

func (d timedDB) Range(ctx context.Context, opts model.RangeOptions) (model.RangeResult, error) {
	ctx, cancel := context.WithTimeout(ctx, d.timeout)
	defer cancel()
	return d.db.Range(ctx, opts)
}

func (d timedDB) Txn(ctx context.Context, txn model.Txn) (model.TxnResult, error) {
	ctx, cancel := context.WithTimeout(ctx, d.timeout)
	defer cancel()
	return d.db.Txn(ctx, txn)
}

func tableListVerb() cli.Verb {
	return cli.Verb{
		Name: "table list", Args: "[PREFIX]", Max: 1,
		Short: "list tables and their indexes",
		Long: `Prints the tables whose names begin with PREFIX, each with its number of rows, the type of its key,
its codec and its indexes. A dash means that the catalog does not say. Rows are counted up to
100,000, including expired rows that have not been deleted yet.

You need read access to all keys that begin with PREFIX, which may be a table's name and a slash.
--timeout applies to each request.`,
		Examples: [][2]string{
			{"@ table list", "print all tables"},
			{"@ table list shop/ -o json", "print the tables whose names begin with shop/, as JSON"},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var f tableFlags
			f.define(flags)
			return func(ctx context.Context, call *cli.Call) error {
				return f.withReader(ctx, call, func(r *tableview.Reader) error {
					tables, err := listTables(ctx, r, optionalArgument(call), output.NewProgressLine(call.Err, ""))
					if err != nil {
						return err
					}
					if f.out == output.JSON {
						return output.WriteJSON(call.Out, map[string]any{"revision": r.Revision(), "tables": tables})
					}
					return printTables(call.Out, call.Err, tables)
				})
			}
		},
	}
}

type tableJSON struct {
	Name    string           `json:"name"`
	Rows    *tableview.Count `json:"rows"`
	KeyType string           `json:"key_type,omitempty"`
	Codec   string           `json:"codec,omitempty"`
	Indexes []indexJSON      `json:"indexes"`
	Problem string           `json:"problem,omitempty"`
}

type indexJSON struct {
	Name    string           `json:"name"`
	Version int              `json:"version"`
	Type    string           `json:"type,omitempty"`
	Unique  bool             `json:"unique"`
	State   string           `json:"state"`
	Pending *tableview.Count `json:"pending"`
	Failure string           `json:"failure,omitempty"`
}

func (x indexJSON) String() string {
	s := x.Name
	if x.Version > 1 {
		s = tableview.Index{Name: x.Name, Version: x.Version}.ID()
	}
	var facts []string
	if x.Type != "" {
		facts = append(facts, output.OrDash(x.Type))
	}
	if x.Unique {
		facts = append(facts, "unique")
	}
	if x.State == "lagging" {
		facts = append(facts, x.Pending.String()+" pending")
	} else if x.State != "ready" {
		facts = append(facts, x.State)
	}
	return s + "(" + strings.Join(facts, "; ") + ")"
}

func listTables(
	ctx context.Context, r *tableview.Reader, prefix string, progress *output.ProgressLine,
) ([]tableJSON, error) {
	defer progress.Clear()
	tables := []tableJSON{}
	from := []byte(prefix)
	to := model.PrefixEnd(from)
	for {
		name, next, err := r.Find(ctx, from, to)
		if err != nil {
			return nil, err
		}
		// A prefix that reaches into a table, such as jobs/row/, is not the start of its name.
		if name != "" && strings.HasPrefix(name+"/", prefix) {
			t, err := describeTable(ctx, r, name)
			if err != nil {
				return nil, err
			}
			tables = append(tables, t)
		}
		if next == nil {
			return tables, nil
		}
		from = next
		progress.Show(fmt.Sprintf("found %d tables before the key %.60q", len(tables), from))
	}
}

func describeTable(ctx context.Context, r *tableview.Reader, name string) (tableJSON, error) {
	t, err := r.Open(ctx, name, tableview.Declared{})
	if err != nil {
		return tableJSON{}, err
	}
	described := tableJSON{Name: name, KeyType: t.KeyType, Codec: t.Codec, Indexes: []indexJSON{}, Problem: t.Problem}
	for _, x := range t.Indexes {
		pending, err := t.CountPending(ctx, x)
		if err != nil {
			return tableJSON{}, err
		}
		described.Indexes = append(described.Indexes,
			indexJSON{x.Name, x.Version, x.Type, x.Unique, x.State, pending, x.Failure})
	}
	described.Rows, err = t.CountRows(ctx)
	return described, err
}

func printTables(out, notes io.Writer, tables []tableJSON) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "TABLE\tROWS\tKEY\tCODEC\tINDEXES")
	for _, t := range tables {
		var indexes []string
		for _, x := range t.Indexes {
			indexes = append(indexes, x.String())
			if x.Failure != "" {
				warnOfTable(notes, t.Name, "the build of index "+x.Name+" has failed: "+x.Failure)
			}
		}
		fmt.Fprintf(w, "%s\t%v\t%s\t%s\t%s\n", t.Name, t.Rows, output.OrDash(t.KeyType), output.OrDash(t.Codec),
			output.OrDash(strings.Join(indexes, " ")))
		warnOfTable(notes, t.Name, t.Problem)
	}
	return w.Flush()
}

func warnOfTable(w io.Writer, name, problem string) {
	if problem != "" {
		fmt.Fprintf(w, "warning: table %s: %s\n", name, output.OrDash(problem))
	}
}
