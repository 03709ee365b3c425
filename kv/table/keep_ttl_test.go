package table_test

import (
	"context"
	"maps"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

func TestAPutSaysWhetherARowThatWasReadKeepsItsTTL(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		users := newUsers()
		byCity := table.Index(users, "city", city)
		ann := user{City: "Oslo"}
		lease, err := db.Grant(ctx, time.Hour)
		require.NoError(t, err)
		putWith := func(opts table.PutOptions) func(*kv.Tx) {
			return func(tx *kv.Tx) { users.PutWith(tx, "ann", ann, opts) }
		}
		put := putWith(table.PutOptions{})
		ignoreRow := func(_ any, err error) error { return err }
		reads := map[string]func(*kv.Tx) error{
			"get":   func(tx *kv.Tx) error { return ignoreRow(users.Get(tx, "ann")) },
			"query": func(tx *kv.Tx) error { return ignoreRow(users.Query().FirstIn(tx)) },
			"index": func(tx *kv.Tx) error { return ignoreRow(byCity.Where("Oslo").FirstIn(tx)) },
		}
		noReads := map[string]func(*kv.Tx) error{
			"count": func(tx *kv.Tx) error { return ignoreRow(byCity.Where("Oslo").CountIn(tx)) },
			"prefetch": func(tx *kv.Tx) error {
				users.Prefetch(tx, "ann")
				return nil
			},
		}
		erase := func(tx *kv.Tx) { users.Delete(tx, "ann") }
		remove := putWith(table.PutOptions{RemoveTTL: true})
		keep := putWith(table.PutOptions{KeepTTL: true})
		both := putWith(table.PutOptions{KeepTTL: true, RemoveTTL: true})
		for name, c := range map[string]struct {
			reads           map[string]func(*kv.Tx) error
			writes          []func(*kv.Tx)
			refused, leased bool
		}{
			"Put": {reads, []func(*kv.Tx){put}, true, true},
			"PutAll": {reads, []func(*kv.Tx){
				func(tx *kv.Tx) { users.PutAll(tx, maps.All(map[string]user{"ann": ann})) },
			}, true, true},
			"Put after KeepTTL":   {reads, []func(*kv.Tx){keep, put}, true, true},
			"Put after a new TTL": {reads, []func(*kv.Tx){putWith(table.PutOptions{TTL: time.Hour}), put}, true, true},
			"KeepTTL":             {reads, []func(*kv.Tx){keep}, false, true},
			"TTL":                 {reads, []func(*kv.Tx){putWith(table.PutOptions{TTL: time.Hour})}, false, true},
			"Lease":               {reads, []func(*kv.Tx){putWith(table.PutOptions{Lease: lease})}, false, true},
			"RemoveTTL":           {reads, []func(*kv.Tx){remove}, false, false},
			"Put after RemoveTTL": {reads, []func(*kv.Tx){remove, put}, false, false},
			"Put after Delete":    {reads, []func(*kv.Tx){erase, put}, false, false},
			"Put without a read":  {noReads, []func(*kv.Tx){put}, false, false},
			"two options":         {noReads, []func(*kv.Tx){both}, true, true},
		} {
			for how, read := range c.reads {
				for _, before := range []table.PutOptions{{TTL: time.Hour}, {Lease: lease}} {
					require.NoError(t, users.On(db).PutWith(ctx, "ann", ann, before))
					err := kv.Update(ctx, db, func(tx *kv.Tx) error {
						tx.Fail(read(tx))
						for _, write := range c.writes {
							write(tx)
						}
						return nil
					})
					if c.refused {
						require.ErrorAs(t, err, new(*kv.InvalidError), "%s, %s", how, name)
						require.ErrorContains(t, err, "RemoveTTL")
					} else {
						require.NoError(t, err, "%s, %s", how, name)
					}
					row, err := db.Get(ctx, []byte("users/row/ann"))
					require.NoError(t, err)
					require.Equal(t, c.leased, row.Lease != 0, "%s, %s", how, name)
				}
			}
		}
	})
}
