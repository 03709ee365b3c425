package data

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"time"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/base/msgpackscan"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/internal/table/tableview"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const fieldsHelp = `Write a field as a decimal number, true or false, an RFC 3339 time or a date, a byte array in
hexadecimal or else base64, or a string. A field that starts with a double quote is read as a quoted
Go string.`

// rowFlags are the flags of the verbs that print rows.
type rowFlags struct {
	tableFlags
	declared tableview.Declared
	expired  bool
}

func (f *rowFlags) define(flags *flag.FlagSet) {
	f.tableFlags.define(flags)
	flags.StringVar(&f.declared.KeyType, "key-type", "",
		"`classes` of the key's fields, such as string,int, if the table's catalog does not record them")
	flags.StringVar(&f.declared.Codec, "codec", "",
		"`codec` of the rows, msgpack or json, if the table's catalog does not record it (default by their content)")
	flags.BoolVar(&f.expired, "expired", false, "include rows whose TTL has passed, and that have not been deleted yet")
}

// withTable calls use with the table that the first argument names.
func (f *rowFlags) withTable(ctx context.Context, call *cli.Call, use func(*tableview.Table) error) error {
	return f.withReader(ctx, call, func(r *tableview.Reader) error {
		t, err := r.Open(ctx, call.Args[0], f.declared)
		if err != nil {
			return err
		}
		warnOfTable(call.Err, t.Name, t.Problem)
		suggested, err := t.SuggestKeyType(ctx)
		if err != nil {
			return err
		}
		if suggested != "" {
			warnOfTable(call.Err, t.Name,
				"the type of its keys is unknown, so they are written as they are stored; try --key-type "+suggested)
		}
		return use(t)
	})
}

// rowJSON is a row as -o json prints it. A value that is not decoded is in ValueBase64.
type rowJSON struct {
	Key         tableview.Fields `json:"key,omitempty"`
	IndexValue  tableview.Fields `json:"index_value,omitempty"`
	Value       json.RawMessage  `json:"value,omitempty"`
	ValueBase64 []byte           `json:"value_base64,omitzero"`
	// StoreKeyBase64 replaces a Key that can't be decoded.
	StoreKeyBase64 []byte         `json:"store_key_base64,omitempty"`
	ModRevision    model.Revision `json:"mod_revision"`
	Expires        time.Time      `json:"expires,omitzero"`
	Expired        bool           `json:"expired,omitempty"`
	Problem        string         `json:"problem,omitempty"`
}

func describeRow(t *tableview.Table, row tableview.Row) rowJSON {
	r := rowJSON{Key: row.Key, IndexValue: row.IndexValue, ModRevision: row.Item.ModRevision,
		Expires: row.Expires, Expired: row.Expired, Problem: row.Problem}
	if row.Key == nil {
		r.StoreKeyBase64 = row.Item.Key
	}
	if row.Item.ModRevision == 0 {
		return r
	}
	decoded, err := t.JSON(row.Item.Value, msgpackscan.MaxJSONBytes)
	if err != nil {
		r.Problem = cmp.Or(r.Problem, err.Error())
	}
	if err != nil || decoded == nil {
		r.ValueBase64 = append([]byte{}, row.Item.Value...)
	} else {
		r.Value = decoded
	}
	return r
}

// name returns the row's key for a line of text.
func (r rowJSON) name() string {
	if r.Key == nil {
		return text.OnLine(r.StoreKeyBase64)
	}
	return r.Key.String()
}

func tableGetVerb() cli.Verb {
	return cli.Verb{
		Name: "table get", Args: "TABLE KEY...", Min: 2, Max: -1,
		Short: "print a table's row as JSON",
		Long: `Prints the row with this key as JSON. If the key is a struct, give one argument for each field.
` + fieldsHelp + `

A row with a custom codec is printed as by "get", unless it is a JSON object or array. With -o json
the command also prints the key, the revision of the last change and the time of expiry.`,
		Examples: [][2]string{
			{"@ table get users 7", "print the row with the key 7"},
			{"@ table get orders acme 12 -o json", "use a key with two fields"},
		},
		Exits: map[int]string{cli.ExitNotFound: "the table or the row does not exist, or the row has expired"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var f rowFlags
			f.define(flags)
			return func(ctx context.Context, call *cli.Call) error {
				return f.withTable(ctx, call, func(t *tableview.Table) error {
					row, err := t.Get(ctx, call.Args[1:], f.expired)
					if err != nil {
						return err
					}
					return printRow(call.Out, f.out, describeRow(t, row))
				})
			}
		},
	}
}

func printRow(w io.Writer, out output.Format, r rowJSON) (err error) {
	switch {
	case out == output.JSON:
		err = output.WriteJSONLine(w, r)
	case r.Value != nil:
		_, err = fmt.Fprintf(w, "%s\n", r.Value)
	case r.Problem == "":
		err = output.Raw(w, r.ValueBase64)
	}
	if err == nil && r.Problem != "" {
		return fmt.Errorf("row %s: %s; -o json prints its bytes", r.name(), output.OrDash(r.Problem))
	}
	return err
}

// rowQuery holds the flags of the verb table rows.
type rowQuery struct {
	rowFlags
	query    tableview.Query
	from, to string
	limit    uint64
	where    conditions
	count    bool
}

func tableRowsVerb() cli.Verb {
	return cli.Verb{
		Name: "table rows", Args: "TABLE [FIELD...]", Min: 1, Max: -1,
		Short: "list a table's rows as JSON, by key or by index",
		Long: `Prints the rows whose keys begin with the given fields, or all rows, in order and from one revision.
Each line has a key, a tab and the row as JSON. With --index, the fields and the order are those of
the index value, which then comes first on each line.

` + fieldsHelp + `

--where keeps the rows in which a field has a value. It reads all selected rows, so narrow them by
key or index in a large table. Name a field as the JSON does, and a nested one as address.city. In a
list, any element may match. The value is read as the field's type. For a time, 2026-01-02 matches
that day and "2026-01-02 15:04" that minute, in UTC unless you add a zone. Quotes and spaces around a
value are dropped. To keep them, or a leading =, write a Go string: --where 'Name="=1"'.

A row that is not decoded is printed as a quoted Go string. That is normal for a custom codec. A
damaged row is also reported, and the command fails after it has printed the other rows.
--timeout applies to each request.`,
		Examples: [][2]string{
			{"@ table rows users --limit 20", "print the first 20 rows, and a cursor for --after"},
			{"@ table rows users --index email ann@example.com", "look up rows by an index"},
			{"@ table rows orders acme", "print the rows whose key has the first field acme"},
			{"@ table rows items --index price --from 5 --to 9.5 -o json", "print a range of an index"},
			{"@ table rows items --where Name=pen --count", "count the rows whose field Name is pen"},
		},
		Exits: map[int]string{cli.ExitNotFound: "the table or the index does not exist"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var q rowQuery
			q.define(flags)
			flags.StringVar(&q.query.Index, "index", "",
				"select and order the rows by the index with this `name`; NAME..v2 selects version 2")
			flags.BoolVar(&q.query.StartsWith, "prefix", false, "the last FIELD is only the start of a string")
			flags.StringVar(&q.from, "from", "",
				"lower bound, which is included: leading `fields`, separated by spaces")
			flags.StringVar(&q.to, "to", "", "upper bound, which is excluded: leading `fields`, separated by spaces")
			flags.Uint64Var(&q.limit, "limit", 0, "print at most this `number` of rows; 0, the default, means no limit")
			flags.StringVar(&q.query.After, "after", "", "continue after the `cursor` that the same query has printed")
			flags.BoolVar(&q.query.Reverse, "reverse", false, "print in descending order")
			flags.BoolVar(&q.query.Pending, "pending", false,
				"print, by key, the rows that --index lacks because a program without the index wrote them")
			flags.Var(&q.where, "where", "keep the rows that meet this `FIELD=VALUE`; repeat it to require several")
			flags.BoolVar(&q.count, "count", false, "print only the number of rows")
			return func(ctx context.Context, call *cli.Call) error {
				if q.count && q.limit > 0 {
					return cli.Exit(cli.ExitMisuse, errors.New("expected either --count or --limit, found both"))
				}
				q.query.Equal = call.Args[1:]
				q.query.From = tableview.SplitWords(q.from)
				q.query.To = tableview.SplitWords(q.to)
				q.query.Expired = q.expired
				activity := output.StartActivity(&call.Out, &call.Err, "reading")
				defer activity.Stop()
				return q.withTable(ctx, call, func(t *tableview.Table) error { return q.print(ctx, call, t, activity) })
			}
		},
	}
}

// print writes each row as it arrives, so that its memory does not depend on the size of the table.
func (q *rowQuery) print(ctx context.Context, call *cli.Call, t *tableview.Table, activity *output.Activity) error {
	filter, err := t.Filter(q.where, msgpackscan.MaxJSONBytes)
	if err != nil {
		return err
	}
	s, err := t.Select(ctx, q.query)
	if err != nil {
		return err
	}
	if s.Pending.N > 0 {
		warnOfTable(call.Err, t.Name, fmt.Sprintf("index %s lacks %v rows, which may match too; --pending lists them",
			s.Index.Name, &s.Pending))
	}
	search := rowSearch{table: t, selection: s, filter: filter, activity: activity, warnings: call.Err}
	if q.count {
		return search.printCount(ctx, call.Out, q.out)
	}
	w := bufio.NewWriter(call.Out)
	defer w.Flush() // The rows before an error are printed too.
	if q.out == output.JSON {
		fmt.Fprintf(w, `{"revision":%d,"pending":%d,"rows":[`+"\n", t.Revision(), s.Pending.N)
	}
	var printed, damaged uint64
	var last tableview.Row
	var next string
	for row, err := range search.matches(ctx) {
		if err != nil {
			return err
		}
		if q.limit > 0 && printed == q.limit {
			next = last.Cursor()
			break
		}
		r := describeRow(t, row)
		if r.Problem != "" {
			damaged++
			fmt.Fprintf(call.Err, "row %s: %s\n", r.name(), output.OrDash(r.Problem))
		}
		if err := q.printLine(w, r, printed == 0, s.ByValue()); err != nil {
			return err
		}
		printed++
		last = row
	}
	switch {
	case q.out == output.JSON && next != "":
		fmt.Fprintf(w, "],\"next\":%q}\n", next)
	case q.out == output.JSON:
		fmt.Fprintln(w, "]}")
	}
	if err := w.Flush(); err != nil {
		return err
	}
	if q.out == output.Text && next != "" {
		fmt.Fprintf(call.Err, "there are more rows; continue with --after %s\n", next)
	}
	if damaged > 0 {
		return fmt.Errorf("%d of the %d rows could not be decoded", damaged, printed)
	}
	return search.doubt()
}

func (q *rowQuery) printLine(w io.Writer, r rowJSON, first, byValue bool) error {
	if q.out == output.JSON {
		if !first {
			fmt.Fprint(w, ",")
		}
		return output.WriteJSONLine(w, r)
	}
	if byValue {
		fmt.Fprintf(w, "%v\t", r.IndexValue)
	}
	value := string(r.Value)
	if r.Value == nil {
		value = fmt.Sprintf("%q", r.ValueBase64)
	}
	_, err := fmt.Fprintf(w, "%s\t%s\n", r.name(), value)
	return err
}
