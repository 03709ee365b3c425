package undo_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
	"github.com/ledgerkv/ledgerkv/kv/undo"
)

type accountKey struct {
	Tenant string
	ID     int
}

func (k accountKey) String() string { return fmt.Sprint(k.Tenant, " ", k.ID) }

// accounts is a table with a unique index, a plain one, and one in which a row has any number of values.
type accounts struct {
	rows                *table.Table[accountKey, string]
	unique, start, ones *table.Secondary[string, accountKey, string]
}

func (f *fixture) newAccounts() accounts {
	a := accounts{rows: table.New[accountKey, string]("accounts")}
	a.ones = table.MultiIndex(a.rows, "ones", func(v string) []string { return strings.Split(v, "1")[1:] })
	a.unique = table.UniqueIndex(a.rows, "unique", func(v string) string { return v })
	a.start = table.Index(a.rows, "start", func(v string) string { return v[:1] })
	require.NoError(f.t, table.Prepare(f.ctx, f.store, a.rows))
	return a
}

// putRows puts words of the form TENANT/ID=VALUE, and returns the revision after them.
func (f *fixture) putRows(a accounts, ttl time.Duration, words string) kv.Revision {
	f.t.Helper()
	for word := range strings.FieldsSeq(words) {
		var key accountKey
		var value string
		_, err := fmt.Sscan(strings.NewReplacer("/", " ", "=", " ").Replace(word), &key.Tenant, &key.ID, &value)
		require.NoError(f.t, err)
		require.NoError(f.t, a.rows.On(f.store).PutWith(f.ctx, key, value, table.PutOptions{TTL: ttl, RemoveTTL: ttl == 0}))
	}
	return f.write("other=1")
}

func (f *fixture) deleteRows(a accounts, fields ...any) {
	_, err := a.rows.Query().Prefix(fields...).Delete(f.ctx, f.store, table.BulkOptions{})
	require.NoError(f.t, err)
}

func (f *fixture) rowsOf(a accounts) string {
	var words []string
	for row, err := range a.rows.Query().Rows(f.ctx, f.store) {
		require.NoError(f.t, err)
		words = append(words, fmt.Sprintf("%s/%d=%s", row.Key.Tenant, row.Key.ID, row.Value))
	}
	return strings.Join(words, " ")
}

func (f *fixture) requireValidIndexes(a accounts) {
	f.t.Helper()
	require.NotContains(f.t, f.content("accounts/catalog"), "rebuild")
	require.NoError(f.t, a.unique.Verify(f.ctx, f.store))
	require.NoError(f.t, a.start.Verify(f.ctx, f.store))
	require.NoError(f.t, a.ones.Verify(f.ctx, f.store))
}

func TestRowsAreSelectedByTheirLeadingFieldsAndKeepTheIndexesValid(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		a := f.newAccounts()
		good := f.putRows(a, 0, "acme/1=a acme/2=b acme2/1=c globex/1=d")
		f.deleteRows(a)
		f.putRows(a, 0, "acme/3=e globex/1=f")
		back := func(opts undo.Options, fields ...string) error {
			opts.Table, opts.Fields, opts.Revision = "accounts", fields, good
			_, err := undo.Prefix(f.ctx, f.Client(), opts)
			f.requireValidIndexes(a)
			return err
		}
		require.NoError(t, back(undo.Options{}, "acme", "2"))
		require.Equal(t, "acme/2=b acme/3=e globex/1=f", f.rowsOf(a))
		require.ErrorIs(t, back(undo.Options{}, "acme"), undo.ErrOverwrite)
		require.NoError(t, back(undo.Options{OnlyMissing: true}, "acme"))
		require.Equal(t, "acme/1=a acme/2=b acme/3=e globex/1=f", f.rowsOf(a))

		f.putRows(a, 0, "acme/1=x acme/2=a") // The first row has to wait for its value.
		require.NoError(t, back(undo.Options{Overwrite: true}, "acme"))
		require.Equal(t, "acme/1=a acme/2=b globex/1=f", f.rowsOf(a))
		require.NoError(t, back(undo.Options{Overwrite: true}))
		require.Equal(t, "acme/1=a acme/2=b acme2/1=c globex/1=d", f.rowsOf(a))

		require.ErrorContains(t, back(undo.Options{}, "acme", "one"), "expected an integer")
		_, err := undo.Prefix(f.ctx, f.store, undo.Options{Table: "acounts", Revision: good})
		require.ErrorContains(t, err, "no table acounts")
	})
}

func TestARowWhoseUniqueValueWasTakenIsSkippedAndTheUndoFails(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		a := f.newAccounts()
		opts := undo.Options{Prefix: []byte("accounts/"), Revision: f.putRows(a, 0, "acme/1=a acme/2=b"), OnlyMissing: true}
		f.deleteRows(a)
		f.putRows(a, 0, "globex/1=a")
		for _, opts.DryRun = range []bool{true, false} {
			result, err := undo.Prefix(f.ctx, f.store, opts)
			require.Equal(t, map[undo.Action]uint64{undo.Create: 1, undo.SkipDuplicate: 1}, result.Keys)
			require.EqualValues(t, 1, result.Lost)
			if !opts.DryRun {
				require.ErrorIs(t, err, undo.ErrIncomplete)
			}
		}
		require.Equal(t, "acme/2=b globex/1=a", f.rowsOf(a))
		f.requireValidIndexes(a)

		f.putRows(a, 0, "globex/1=c")
		_, err := undo.Prefix(f.ctx, f.store, opts)
		require.NoError(t, err)
		require.Equal(t, "acme/1=a acme/2=b globex/1=c", f.rowsOf(a))
	})
}

func TestRowsReturnAfterAnyKindOfDeleteWithTheirDeadlinesAndIndexes(t *testing.T) {
	for name, remove := range map[string]func(*fixture, accounts){
		"query": func(f *fixture, a accounts) { f.deleteRows(a) },
		"rows":  func(f *fixture, _ accounts) { f.write("accounts/row/") },
		"indexes": func(f *fixture, _ accounts) {
			_, err := f.store.DeletePrefix(f.ctx, []byte("accounts/index/"))
			require.NoError(f.t, err)
		},
		"prefix": func(f *fixture, _ accounts) { f.write("accounts/") },
		"drop": func(f *fixture, a accounts) {
			require.NoError(f.t, a.rows.Drop(f.ctx, f.store, table.BulkOptions{BatchRows: 1}))
		},
	} {
		for _, how := range []string{"delete", "revision", "overwrite"} {
			t.Run(name+"/"+how, func(t *testing.T) {
				run(t, 1, nil, func(t *testing.T, f *fixture) {
					a := f.newAccounts()
					f.putRows(a, 0, "acme/1=a")
					f.putRows(a, time.Minute, "acme/2=b")
					opts := undo.Options{All: true, Revision: f.putRows(a, time.Hour, "acme/3=c"), Overwrite: how == "overwrite"}
					remove(f, a)
					time.Sleep(20 * time.Second)
					if how == "delete" {
						d, _ := f.parts()
						opts = undo.Options{Delete: d.ID}
					}
					for range 2 { // A repetition finds nothing to do.
						_, err := undo.Prefix(f.ctx, f.store, opts)
						require.NoError(t, err)
					}
					time.Sleep(38 * time.Second)
					require.Equal(t, "acme/1=a acme/2=b acme/3=c", f.rowsOf(a))
					f.requireValidIndexes(a)
					time.Sleep(4 * time.Second)
					stored, err := f.store.Range(f.ctx, kv.RangeOptions{Prefix: []byte("accounts/row/")})
					require.NoError(t, err)
					require.Len(t, stored.Items, 2)
				})
			})
		}
	}
}

func TestARowWhoseLeaseIsRevokedDuringTheUndoKeepsItsDeadline(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		a := f.newAccounts()
		f.putRows(a, time.Second, "acme/1=a")
		good := f.putRows(a, time.Minute, "acme/2=b")
		rows, err := f.store.Range(f.ctx, kv.RangeOptions{Prefix: []byte("accounts/row/")})
		require.NoError(t, err)
		f.write("accounts/row/")
		time.Sleep(10 * time.Second)
		revoke := func(c undo.Change) error { // The expired row is reported before the first write.
			if c.Action != undo.SkipLeaseEnded {
				return nil
			}
			return f.store.Revoke(f.ctx, rows.Items[1].Lease)
		}
		_, err = undo.Prefix(f.ctx, f.store, undo.Options{Table: "accounts", Revision: good, OnChange: revoke})
		require.NoError(t, err)
		require.Equal(t, "acme/2=b", f.rowsOf(a))
		f.requireValidIndexes(a)
		time.Sleep(52 * time.Second)
		require.Empty(t, f.content("accounts/row/"))
	})
}

func TestARowThatMissedAMigrationGetsItOnce(t *testing.T) {
	for name, newIndex := range map[string]bool{"same indexes": false, "new index": true} {
		t.Run(name, func(t *testing.T) {
			run(t, 1, nil, func(t *testing.T, f *fixture) {
				old := table.New[int, string]("t")
				for i := range 3 {
					require.NoError(t, old.On(f.store).Put(f.ctx, i, "x"))
				}
				require.NoError(t, old.On(f.store).Delete(f.ctx, 1))
				d, _ := f.parts()
				rows := table.New[int, string]("t").Migrate("more", func(_ int, v *string) error {
					*v += "+"
					return nil
				})
				if newIndex {
					table.Index(rows, "value", func(v string) string { return v })
				}
				require.NoError(t, table.Prepare(f.ctx, f.store, rows))
				_, err := undo.Prefix(f.ctx, f.store, undo.Options{Delete: d.ID})
				require.NoError(t, err)
				for i := range 3 {
					require.NoError(t, kv.Update(f.ctx, f.store, func(tx *kv.Tx) error {
						v, err := rows.Get(tx, i)
						require.True(t, err != nil || v == "x+", "row %d is %q", i, v)
						return err
					}))
				}
			})
		})
	}
}

func TestTheRowsOfADroppedTableReturnWithItsCounter(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		rows := f.putOld(1)
		good := f.write("t/last-id=7")
		require.NoError(t, rows.Drop(f.ctx, f.store, table.BulkOptions{}))
		_, err := undo.Prefix(f.ctx, f.store, undo.Options{Table: "t", Revision: good})
		require.NoError(t, err)
		require.Equal(t, "t/last-id=7", f.content("t/last-id"))
	})
}
