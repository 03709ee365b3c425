package tableview

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

var orders = []string{
	`{"Item":"pen","Qty":2,"Paid":true,"Sent":"2026-01-02T15:04:05.25Z","To":{"City":"Oslo"},"Tags":["a","b"]}`,
	`{"Item":"blue pen","Qty":7,"Paid":false,"Sent":"2026-01-03T00:30:00+01:00","To":null,"Rush":true}`,
	`{"Item":"=1","Qty":1,"Paid":false,"Sent":"2026-01-03T00:00:00Z"}`,
	`{"Item":"'pen'","Qty":1,"Paid":false,"Sent":"2026-01-01T23:59:59.999Z"}`,
	`{"Item":"O'Brien a=b","Qty":1,"Paid":false,"Sent":"0001-01-01T00:00:00Z"}`,
	`{"Item":"","Qty":3,"Paid":false,"Sent":"0001-01-01T00:00:00Z"}`,
	`{"Item":"cn=a,dc=b","Qty":1,"Paid":false,"Sent":"0001-01-01T00:00:00Z"}`,
}

// The fields of orders are known from the catalog, or only from the rows.
var (
	recordedOrders = &Table{Name: "orders", Codec: "json", fields: fieldsOf(tablecatalog.Catalog{
		Fields: map[string][]string{
			"()": {"struct"}, "Item": {"string"}, "Qty": {"number"}, "Paid": {"bool"}, "Rush": {"bool"},
			"Sent": {"time"}, "To": {"map"}, "To()": {"struct"}, "To.City": {"string"},
			"Tags": {"list"}, "Tags()": {"slice"}, "Tags[]": {"string"},
		},
	})}
	unrecordedOrders = &Table{Name: "orders"}
)

// search returns the numbers of the orders that match a line, and what the filter says about the line.
func search(t *testing.T, table *Table, line string) (matches, message string) {
	f, err := table.Filter(SplitConditions(line), 1<<10)
	if err != nil {
		require.ErrorAs(t, err, new(*model.InvalidError))
		return "", err.Error()
	}
	for i, order := range orders {
		match, err := f.Match(Row{Item: model.Item{ModRevision: 1, Value: []byte(order)}})
		require.NoError(t, err)
		if match {
			matches += fmt.Sprint(i)
		}
	}
	if err := f.Mistake(); err != nil {
		return matches, err.Error()
	}
	return matches, f.Hint()
}

func TestAFilterWorksAsItIsTyped(t *testing.T) {
	for line, want := range map[string]string{
		"Item=pen": "0", "Item==pen": "0", " Item = pen ": "0", "Item='pen'": "0", `Item == "pen"`: "0",
		"Item=‘pen’": "0", "Item=“pen”": "0", "Item=blue pen": "1", "Item = blue pen Qty = 7": "1",
		`Item="=1"`: "2", `Item="'pen'"`: "3", "Item='O'Brien a=b' Qty=1": "4", "Item= Qty=3": "5", "Item=''": "5",
		"Item=cn=a,dc=b": "6", "Item=ink": "", "Item=pen AND Qty=2": "0", "Item='pen', Qty=2": "0",
		"Item=pen && Qty=7": "", "Qty=+2.0": "0", "Qty='7'": "1", "Paid=True": "0", "Paid=TRUE": "0",
		"To=null": "1", "To.City=Oslo": "0", "Tags=b": "0",
		"Sent=2026-01-02": "01", "Sent='2026-01-03'": "2", "Sent=2026-01-02 15:04 Qty=2": "0",
		"Sent=2026-01-02T15:04:05": "0", "Sent=2026-01-02 15:04:05.250 UTC": "0", "Sent=2026-01-02 15:04:05.3": "",
		"Sent=2026-01-03 00:30+01:00": "1", "Sent=2026-01-02T23:30:00Z": "1", "Sent=2026-01-04": "",
	} {
		for _, table := range []*Table{recordedOrders, unrecordedOrders} {
			matches, message := search(t, table, line)
			assert.Equal(t, want, matches, line)
			assert.Empty(t, message, line)
		}
	}
}

func TestAFilterSaysWhyNothingMatches(t *testing.T) {
	for line, want := range map[string]string{
		"item=pen": `"Item" "Paid" "Qty"`, "pen": "expected FIELD=VALUE", "=pen": "expected FIELD=VALUE",
		"Qty>1": `operator ">"`, "Item=pen Qty >= 1": `operator ">="`, "Qty!=1": `operator "!="`,
		"Qty<>1": `operator "<>"`, "Item:pen": `operator ":"`, "Item LIKE pen": `operator "LIKE"`,
		"Item=pen OR Item=ink": `operator "or"`, `Item="pen`: "quoted Go string",
		"Qty=two": "expected a number", "Qty=>1": "expected a number", "Paid=1": "expected true or false",
		"Sent=today": "expected a date", "Sent=2026-02-30": "expected a date", "To=Oslo": "one of its own fields",
		"Item=Pen": `but one has "pen"`, "Sent=2026-01-02T15:04:05Z": "but one has 2026-01-02T15:04:05.25Z",
		"Item=pe*": "without patterns", "Item='pen": "without patterns", "Item=pen,Qty=2": "one FIELD=VALUE",
		"Item=pen or ink": "one FIELD=VALUE", "Item=pen Paid": "one FIELD=VALUE",
		"Rush=false": "some omit the field", strings.Repeat("Qty=1 ", 17): "at most 16 conditions",
	} {
		for _, table := range []*Table{recordedOrders, unrecordedOrders} {
			matches, message := search(t, table, line)
			assert.Empty(t, matches, line)
			assert.Contains(t, message, want, line)
		}
	}
}

func TestGoQuotesMeanTextUnlessTheCatalogHasAnotherType(t *testing.T) {
	for line, want := range map[string][2]string{
		`Qty="7"`: {"1", "without quotes"}, `Sent="2026-01-03"`: {"2", "but one has"},
	} {
		for i, table := range []*Table{recordedOrders, unrecordedOrders} {
			matches, message := search(t, table, line)
			assert.Contains(t, cmp.Or(matches, message), want[i], line)
			assert.Equal(t, table == recordedOrders, message == "", line)
		}
	}
}
