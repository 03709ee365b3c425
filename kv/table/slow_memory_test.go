package table_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/memlimit"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

func TestASlowLoopGivesWayBeforeWritesAreRefused(t *testing.T) {
	// Node 0 leads, and one node is short of memory.
	for _, test := range []struct{ nodes, reader, short int }{{1, 0, 0}, {2, 1, 0}, {2, 0, 1}, {2, 1, 1}} {
		t.Run(fmt.Sprintf("%+v", test), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := kvtest.NewWith(t, test.nodes, kvtest.Options{Configure: func(i int, opts *kv.HostOptions) {
					opts.Groups[0].HistoryBytes = 1 << 20
					if i == test.short {
						opts.MemoryLimit = (16 << 20) * (100 + max(memlimit.Find(1).GCPercent, 100)) / 100
					}
				}})
				c.SetLeader(0)
				ctx, leader, key := t.Context(), c.Store(0), []byte("key")
				rows := table.New[int, int]("rows")
				require.NoError(t, rows.On(leader).Put(ctx, 1, 1))
				for _, err := range rows.All(ctx, c.Store(test.reader)) {
					require.NoError(t, err)
					for i := range 250 {
						revision, err := leader.Put(ctx, key, make([]byte, 60<<10))
						require.NoError(t, err, "put %d", i)
						time.Sleep(time.Second / 2)
						kept := i // The loop's hold lasts while there is room.
						if i > 60 {
							kept = 16 // That is the configured history.
						}
						_, err = leader.GetWith(ctx, key, kv.GetOptions{Revision: revision - kv.Revision(kept)})
						require.NoError(t, err, "after put %d", i)
					}
					break
				}
			})
		})
	}
}
