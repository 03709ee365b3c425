package table_test

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// documentedRows returns the table "Rows in one transaction" of limits.md.
func documentedRows(t *testing.T) map[string]int {
	page, err := os.ReadFile("../../docs/reference/limits.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(page), "### Rows in one transaction\n")
	section, _, _ = strings.Cut(section, "\n#")
	rows := map[string]int{}
	for _, line := range regexp.MustCompile(`(?m)^\| (.+) \| ([\d,]+) \|$`).FindAllStringSubmatch(section, -1) {
		rows[line[1]], err = strconv.Atoi(strings.ReplaceAll(line[2], ",", ""))
		require.NoError(t, err)
	}
	return rows
}

func TestATransactionHoldsTheDocumentedNumberOfRows(t *testing.T) {
	cases := map[string]struct {
		indexes                         int
		unique, legacy, exists, deletes bool
		ttl                             time.Duration
		// rounding is how far the page may stay below the limit.
		rounding int
	}{
		"inserted, without an index":                  {},
		"inserted, with one index":                    {indexes: 1},
		"inserted, with two indexes":                  {indexes: 2},
		"inserted, with two indexes in format 1":      {indexes: 2, legacy: true},
		"inserted, with one unique index":             {indexes: 1, unique: true},
		"inserted with a TTL, without an index":       {ttl: time.Hour, rounding: 100},
		"replaced, with a new value in its one index": {indexes: 1, exists: true},
		"deleted, with one index":                     {indexes: 1, exists: true, deletes: true},
	}
	documented := documentedRows(t)
	require.Len(t, documented, len(cases))
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			ctx := t.Context()
			store, err := kv.Open(kv.Options{Dir: t.TempDir()}) // A store of kvtest has smaller segments.
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, store.Close()) })
			require.Contains(t, documented, name)
			tooMany := documented[name] + c.rounding + 1
			if c.legacy {
				createLegacy(t, store, "numbers")
			}
			numbers := table.New[int, int]("numbers")
			declare := table.Index[int, int, int]
			if c.unique {
				declare = table.UniqueIndex[int, int, int]
			}
			for i := range c.indexes {
				declare(numbers, fmt.Sprint("index", i), func(v int) int { return v })
			}
			require.NoError(t, table.Prepare(ctx, store, numbers))
			if c.exists {
				rows := map[int]int{}
				for i := range tooMany {
					rows[i] = -1 - i
				}
				_, err := numbers.On(store).Load(ctx, maps.All(rows), table.BulkOptions{BatchRows: 4096})
				require.NoError(t, err)
			}
			write := func(rows int) error {
				return kv.Update(ctx, store, func(tx *kv.Tx) error {
					for i := range rows {
						if c.deletes {
							numbers.Delete(tx, i)
						} else {
							numbers.PutWith(tx, i, i, table.PutOptions{TTL: c.ttl})
						}
					}
					return nil
				})
			}
			require.ErrorIs(t, write(tooMany), kv.ErrTooLarge)
			require.NoError(t, write(documented[name]))
		})
	}
}
