package server_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestLeasesAndTheirKeysAreReadInPages(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		n, _ := c.leader("kv")
		for id := range uint64(3) {
			call[rpc.Empty](c, n, "kv", rpc.VerbGrant, &rpc.GrantArgs{Lease: id + 1, TTL: time.Hour})
		}
		rest := call[rpc.LeasesResult](c, n, "kv", rpc.VerbLeases, &rpc.LeasesArgs{Paged: true, After: 2})
		require.Len(t, rest.Leases, 1)
		require.EqualValues(t, 3, rest.Leases[0].ID)

		const keys = 2100 // more than 8 MiB
		key := func(i int) []byte { return fmt.Appendf(nil, "%04096d", i) }
		for first := 0; first < keys; first += 15 {
			var puts []model.Op
			for i := range 15 {
				puts = append(puts, model.PutWith(key(first+i), nil, model.PutOptions{Lease: 1}))
			}
			call[rpc.TxnResult](c, n, "kv", rpc.VerbTxn, &rpc.TxnArgs{Txn: model.If().Then(puts...)})
		}
		page := call[rpc.LeasesResult](c, n, "kv", rpc.VerbLeases, &rpc.LeasesArgs{Lease: 1, Paged: true})
		require.True(t, page.More)
		got := page.Leases[0].Keys
		from := append(got[len(got)-1].Key, 0)
		page = call[rpc.LeasesResult](c, n, "kv", rpc.VerbLeases, &rpc.LeasesArgs{Lease: 1, Paged: true, From: from})
		require.False(t, page.More)
		got = append(got, page.Leases[0].Keys...)
		require.Equal(t, keys, len(got))
		for i := range got {
			require.Equal(t, key(i), got[i].Key)
		}
		whole := call[rpc.LeasesResult](c, n, "kv", rpc.VerbLeases, &rpc.LeasesArgs{Lease: 1})
		require.Equal(t, keys, len(whole.Leases[0].Keys), "an older client knows no pages")
	})
}
