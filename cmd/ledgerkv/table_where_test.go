package main

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

type shipment struct {
	State  string `json:"state" msgpack:"state"`
	Serial int64
	Weight float32
	Paid   bool
	Sent   time.Time
	Note   *string
	To     struct{ City string }
	Items  []article
	Labels map[string]article
	Extra  any
}

func TestTableRowsAreSelectedAndCountedByTheirFields(t *testing.T) {
	t.Parallel()
	s := oneNode(t)
	db := clientOfTables(t, s.endpoints)
	writeShop(t, db)
	rows := []shipment{
		{State: "open", Serial: 1 << 53, Weight: 0.1, Items: []article{{"pen", 1}, {"ink", 2}}, Note: new("null")},
		{State: "open", Serial: 1<<53 + 1, Paid: true, Labels: map[string]article{"a.b": {Name: "x"}}},
		{State: "a=b c", Serial: 7, Sent: time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC), Extra: map[string]any{"n": 1}},
	}
	rows[2].To.City = "Oslo"
	for name, opts := range map[string]table.Options{"packed": {}, "json": {Codec: table.JSON{}}} {
		shipments := table.NewWith[int, shipment](name, opts)
		for i, row := range rows {
			require.NoError(t, shipments.On(db).Put(t.Context(), i, row))
		}
		for conditions, want := range map[string]string{
			"state=open": "01", "state=open|Paid=true": "1", "state=a=b c": "2", `state="a=b\x20c"`: "2", "state=": "",
			"Serial=9007199254740993": "1", "Serial=7.0": "2", `Serial="7"`: "2", "Weight=0.1": "0",
			"Sent=2026-01-02T04:00:00+01:00": "2", "Note=null": "012", `Note="null"`: "0", "To.City=Oslo": "2",
			"Items.Name=ink": "0", "Items[].Price=2": "0", "Labels.a.b.Name=x": "1", "Extra.n=1": "2",
			"state==open": "01", "state = 'a=b c'": "2", "Paid=True": "1", "Sent=2026-01-02": "2",
		} {
			args := []string{"table", "rows", name}
			for c := range strings.SplitSeq(conditions, "|") {
				args = append(args, "--where", c)
			}
			keys := ""
			for line := range strings.Lines(s.good(args...)) {
				keys += line[:1]
			}
			require.Equal(t, want, keys, "%q", args)
		}
		for condition, want := range map[string]string{
			"State=open": `has no field "State"; it has [`, "To.Town=x": `"To.City"`, "state.x=1": "has no field",
			"state": "expected FIELD=VALUE", `state="x`: "quoted Go string", "Labels.z.Name=x": "none of the rows",
			"state=" + strings.Repeat("x", 4096): "at most 4096 bytes", "Serial>=7": `unknown operator ">="`,
			"Paid=yes": "expected true or false", "Extra.n=one": "expected a number",
		} {
			r := s.run("table", "rows", name, "--count", "--where", condition)
			require.Equal(t, cli.ExitMisuse, r.status, condition)
			require.Contains(t, r.err, want)
			require.Empty(t, r.out)
		}
	}
	require.Equal(t, "3\n", s.good("table", "rows", "packed", "--count"))
	require.Equal(t, "1\n", s.good("table", "rows", "packed", "--count", "--from", "1", "--where", "state=open"))
	require.Equal(t, "2\n", s.good("table", "rows", "items", "--count", "--index", "price", "--from", "0"))
	require.Contains(t, s.good("table", "rows", "packed", "--count", "-o", "json"), `"count":3}`)
	require.Equal(t, cli.ExitMisuse, s.run("table", "rows", "packed", "--count", "--limit", "1").status)

	doubtful := s.run("table", "rows", "packed", "--count", "--where", "state=open Paid=true")
	require.Zero(t, doubtful.status)
	require.Equal(t, "0\n", doubtful.out)
	require.Contains(t, doubtful.err, "a condition is one FIELD=VALUE")

	first := s.run("table", "rows", "packed", "--where", "Paid=false", "--limit", "1")
	_, cursor, _ := strings.Cut(strings.TrimSpace(first.err), "--after ")
	require.Regexp(t, "^2\t.*\n$", s.good("table", "rows", "packed", "--where", "Paid=false", "--after", cursor))

	s.good("put", "json/row/00000000000000000009", "{")
	damaged := s.run("table", "rows", "json", "--count", "--where", "state=open")
	require.Equal(t, cli.ExitFailed, damaged.status)
	require.Equal(t, "2\n", damaged.out)
	require.Contains(t, damaged.err, "1 of the 4 rows could not be decoded")
}
