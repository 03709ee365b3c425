package main

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

type article struct {
	Name  string
	Price float64
}

type orderKey struct {
	Shop   string
	Number int
}

// textCodec stores a string as its bytes.
type textCodec struct{}

func (textCodec) Marshal(value any) ([]byte, error) { return []byte(value.(string)), nil }

func (textCodec) Unmarshal(data []byte, pointer any) error {
	*pointer.(*string) = string(data)
	return nil
}

// writeShop writes the tables items, notes and shop/orders.
func writeShop(t *testing.T, db model.DB) *table.Table[int, article] {
	ctx := t.Context()
	items := table.New[int, article]("items")
	table.UniqueIndex(items, "name", func(a article) string { return a.Name })
	table.Index(items, "price", func(a article) float64 { return a.Price })
	orders := table.NewWith[orderKey, []int]("shop/orders", table.Options{Codec: table.JSON{}})
	notes := table.NewWith[string, string]("notes", table.Options{Codec: textCodec{}})
	require.NoError(t, table.Prepare(ctx, db, items, orders, notes))
	for id, a := range map[int]article{-1: {"pen", 9.5}, 7: {"pencil", 0.5}, 10: {"\x1b[2J\u202e", -3}} {
		require.NoError(t, items.On(db).Put(ctx, id, a))
	}
	for _, key := range []orderKey{{"a b", 2}, {"a b", 10}, {"a", 1}} {
		require.NoError(t, orders.On(db).Put(ctx, key, []int{key.Number}))
	}
	require.NoError(t, notes.On(db).Put(ctx, "k\n", "5\x1b"))
	return items
}

func clientOfTables(t *testing.T, endpoints string) *client.Client {
	c, err := client.Open(client.Options{Endpoints: strings.Split(endpoints, ",")})
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

const (
	penJSON     = `{"Name":"pen","Price":9.5}`
	pencilJSON  = `{"Name":"pencil","Price":0.5}`
	escapesJSON = `{"Name":"\u001b[2J\u202e","Price":-3}`
)

func TestTablesAreShownByTheirRealKeys(t *testing.T) {
	t.Parallel()
	s := oneNode(t)
	writeShop(t, clientOfTables(t, s.endpoints))
	s.good("put", "items/last-id", "10")
	s.good("put", "other/catalog", "not a table")

	require.Equal(t, `TABLE        ROWS  KEY         CODEC                  INDEXES
items        3     int         msgpack                name(string; unique) price(float)
notes        1     string      custom:main.textCodec  -
shop/orders  3     string,int  json                   -
`, s.good("table", "list"))
	require.NotContains(t, s.good("table", "list", "shop/", "-o", "json"), "items")

	allItems := "-1\t" + penJSON + "\n7\t" + pencilJSON + "\n10\t" + escapesJSON + "\n"
	for args, want := range map[string]string{
		`get items 7`:                                  pencilJSON + "\n",
		`get shop/orders "a\x20b" 10`:                  "[10]\n",
		`get notes "k\n"`:                              "5\x1b",
		`rows items`:                                   allItems,
		`rows items --from 0 --to 10`:                  "7\t" + pencilJSON + "\n",
		`rows items --index name pen`:                  "pen\t-1\t" + penJSON + "\n",
		`rows items --index name penc --prefix`:        "pencil\t7\t" + pencilJSON + "\n",
		`rows items --index price --from 0 --reverse`:  "9.5\t-1\t" + penJSON + "\n0.5\t7\t" + pencilJSON + "\n",
		`rows items --index price --from 9.5 --to 0.5`: "",
		`rows shop/orders a`:                           "a 1\t[1]\n",
		`rows shop/orders "a\x20b"`:                    "\"a b\" 2\t[2]\n\"a b\" 10\t[10]\n",
		`rows notes`:                                   `"k\n"` + "\t" + `"5\x1b"` + "\n",
	} {
		require.Equal(t, want, s.good(strings.Fields("table "+args)...), args)
	}
	require.Contains(t, s.good("table", "get", "shop/orders", "a", "1", "-o", "json"), `{"key":["a",1],"value":[1],`)

	for args, want := range map[string]int{
		"get items 8": cli.ExitNotFound, "rows other": cli.ExitNotFound, "rows items --index size": cli.ExitNotFound,
		"get items seven": cli.ExitMisuse, "get shop/orders a": cli.ExitMisuse, "rows items 1 2": cli.ExitMisuse,
		"rows items --after !": cli.ExitMisuse, "rows items 1 --prefix": cli.ExitMisuse, "rows a*": cli.ExitMisuse,
		"rows items --key-type string": cli.ExitMisuse,
	} {
		r := s.run(strings.Fields("table " + args)...)
		require.Equal(t, want, r.status, "%s: %s", args, r.err)
	}

	for order, want := range map[string]string{"": "[-1 7 10]", "--index price --reverse": "[-1 7 10]",
		"--index name": "[10 -1 7]", "--reverse": "[10 7 -1]"} {
		var keys []int
		for after := ""; ; {
			var page struct {
				Rows []struct{ Key int }
				Next string
			}
			out := s.good(strings.Fields("table rows items -o json --limit 2 " + order + after)...)
			require.NoError(t, json.Unmarshal([]byte(out), &page), out)
			for _, row := range page.Rows {
				keys = append(keys, row.Key)
			}
			if page.Next == "" {
				break
			}
			after = " --after " + page.Next
		}
		require.Equal(t, want, fmt.Sprint(keys), order)
	}
}

func TestTableRowsTakesOnlyTheCursorOfItsQuery(t *testing.T) {
	t.Parallel()
	s := oneNode(t)
	c := clientOfTables(t, s.endpoints)
	writeShop(t, c)
	items := table.New[int, article]("items")
	byPrice := table.Index(items, "price", func(a article) float64 { return a.Price })
	_, cursor, err := byPrice.Query().From(0).Page(t.Context(), c, 1)
	require.NoError(t, err)
	for query, want := range map[string]int{
		"--index price --from 0": 0, "--index price --from 0 --reverse": cli.ExitMisuse,
		"--index price": cli.ExitMisuse, "--index name": cli.ExitMisuse, "": cli.ExitMisuse,
	} {
		r := s.run(strings.Fields("table rows items --after " + string(cursor) + " " + query)...)
		require.Equal(t, want, r.status, "%s: %s", query, r.err)
	}
}

func TestTableCommandsReportUnusualRows(t *testing.T) {
	t.Parallel()
	s := oneNode(t)
	c := clientOfTables(t, s.endpoints)
	ctx := t.Context()
	items := writeShop(t, c)

	// The deadline of row 7 has passed, and its lease has not.
	require.NoError(t, items.On(c).PutWith(ctx, 7, article{"pencil", 0.5}, table.PutOptions{TTL: time.Hour}))
	require.Contains(t, s.good("table", "get", "items", "7", "-o", "json"), `"expires":`)
	due, err := c.Get(ctx, []byte("items/due/00000000000000000007"))
	require.NoError(t, err)
	_, err = c.PutWith(ctx, due.Key, []byte("1"), model.PutOptions{Lease: due.Lease})
	require.NoError(t, err)
	require.Equal(t, cli.ExitNotFound, s.run("table", "get", "items", "7").status)
	require.NotContains(t, s.good("table", "rows", "items")+s.good("table", "rows", "items", "--index", "name"),
		"pencil")
	require.Contains(t, s.good("table", "rows", "items", "--expired"), "pencil")
	require.Equal(t, pencilJSON+"\n", s.good("table", "get", "items", "7", "--expired"))

	// A program without the indexes writes a row.
	require.NoError(t, table.New[int, article]("items").On(c).Put(ctx, 10, article{"ink", 1}))
	require.Contains(t, s.run("table", "rows", "items", "--index", "price", "1").err, "index price lacks 1 rows")
	require.Contains(t, s.good("table", "rows", "items", "--index", "price", "--pending"), "ink")

	s.good("put", "items/row/00000000000000000001", "\xc1")
	s.good("put", "items/row/odd", "\x01")
	r := s.run("table", "rows", "items")
	require.Equal(t, cli.ExitFailed, r.status)
	require.Contains(t, r.out, "1\t\"\\xc1\"\n10\t")
	require.Contains(t, r.err, "row items/row/odd: the key is not of type (int)")
	require.Contains(t, r.err, "2 of the 4 rows")
	require.True(t, json.Valid([]byte(s.run("table", "rows", "items", "-o", "json").out)))
	require.Equal(t, cli.ExitFailed, s.run("table", "get", "items", "1").status)

	// Release 0.3 records no encoding, and no catalog for a table without indexes.
	s.good("put", "old/row/ann 00000000000000000007", "\x81\xa1A\x01")
	require.Contains(t, s.good("table", "list", "old"), "old    1     -    -      -")
	require.Contains(t, s.run("table", "rows", "old").err, "try --key-type string,int")
	require.Equal(t, `{"A":1}`+"\n", s.good("table", "get", "old", "ann", "7", "--key-type", "string,int"))
	require.Equal(t, "ann 7\t"+`{"A":1}`+"\n", s.good("table", "rows", "old", "--key-type", "string,int"))

	// This row is valid in both codecs.
	revision := number.FindString(s.good("put", "digits/row/k", "5"))
	for codec, want := range map[string]string{"json": "5\n", "msgpack": "53\n"} {
		require.Equal(t, want, s.good("table", "get", "digits", "k", "--codec", codec))
		require.Equal(t, "k\t"+want, s.good("table", "rows", "digits", "--codec", codec))
	}

	s.good("del", "--prefix", "items/")
	s.good("del", "--prefix", "shop/")
	require.NotContains(t, s.good("table", "list"), "items")
	require.Contains(t, s.good("table", "list", "--revision", revision), "items")
	require.Contains(t, s.good("table", "get", "items", "10", "--revision", revision), "ink")
	require.Equal(t, "a 1\t[1]\n", s.good("table", "rows", "shop/orders", "a", "--revision", revision))
}

func TestTablesOfAStoppedNode(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	store, err := kv.Open(kv.Options{Dir: dir, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	writeShop(t, store)
	require.NoError(t, store.Close())
	for args, want := range map[string]string{
		"list": "shop/orders", "get items 7": pencilJSON, "rows items --index price": "0.5\t7\t" + pencilJSON,
	} {
		r := run(append(strings.Fields("table "+args), "--dir", dir)...)
		require.Zero(t, r.status, r.err)
		require.Contains(t, r.out, want)
	}
}

func TestTableCommandsObeyRights(t *testing.T) {
	t.Parallel()
	root := oneNode(t)
	writeShop(t, clientOfTables(t, root.endpoints))
	root.good("role", "set", "shop", "read kv:shop/*", "read kv:items/row/*")
	root.flags = []string{"--token", strings.TrimSpace(root.good("user", "add", "root=admin", "alice=shop"))}
	alice := root.as("alice")

	require.Contains(t, alice.good("table", "list", "shop/"), "shop/orders")
	require.Equal(t, "[1]\n", alice.good("table", "get", "shop/orders", "a", "1"))
	r := alice.run("table", "get", "items", "7", "--key-type", "int")
	require.Equal(t, pencilJSON+"\n", r.out)
	require.Contains(t, r.err, "you may not read its catalog")
	for _, args := range []string{"list", "rows notes", "get notes k", "rows items --index name"} {
		r := alice.run(strings.Fields("table " + args)...)
		require.NotZero(t, r.status, args)
		require.Empty(t, r.out, args)
	}
}
