package server_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestAUserReservesOnlyWhatItMayWrite(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		root, alice := c.addUsers(c.nodes[0], "read,lease *", "write kv:own/*")
		call[rpc.Empty](c, alice, "kv", rpc.VerbGrant, &rpc.GrantArgs{Lease: 7, TTL: time.Hour})
		ahead := func(key string) int {
			txn := model.Do(model.Put(b(key), nil))
			txn.Reservation.ID = 1
			return call[rpc.TxnResult](c, root, "kv", rpc.VerbTxn, &rpc.TxnArgs{Txn: txn}).Ahead
		}
		require.Zero(t, ahead("own/a"))

		txn := model.If(model.Version(b("absent")).Equals(1)).Then(model.Put(b("own/a"), nil))
		txn.Reservation = model.Reservation{ID: 1, TTL: time.Second, Spans: []model.Span{
			{From: b("own/a"), To: b("own/b")}, {From: b("config"), To: b("config\x00")}, {From: b("own/z")},
		}}
		ctx := session.With(c.context(), session.Write{ID: 7, Sequence: 1, Acknowledged: 1})
		require.NoError(t, alice.conn.Call(ctx, "kv", rpc.VerbTxn, &rpc.TxnArgs{Txn: txn}, &rpc.TxnResult{}))
		require.Equal(t, []int{1, 0, 0}, []int{ahead("own/a"), ahead("config"), ahead("zzz")})

		time.Sleep(2 * time.Second)
		require.Zero(t, ahead("own/a"), "the reservation has expired")
	})
}

func TestRightsForCountsAddsAndReservations(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		_, alice := c.addUsers(c.nodes[0], "read kv:r*", "write kv:w*", "read,write kv:both*")
		add := func(key string) *rpc.TxnArgs { return &rpc.TxnArgs{Txn: model.Do(model.Add(b(key), -2))} }
		c.denied(alice, "kv", rpc.VerbTxn, add("r"), "may not write")
		c.denied(alice, "kv", rpc.VerbTxn, add("w"), "may not read")
		require.EqualValues(t, -2, call[rpc.TxnResult](c, alice, "kv", rpc.VerbTxn, add("both")).Results[0].Sum)
		c.denied(alice, "kv", rpc.VerbTxn, &rpc.TxnArgs{Txn: model.If(model.Count(b("r"), nil).Equals(0))}, "may not read")

		call[rpc.PutResult](c, alice, "kv", rpc.VerbPut, &rpc.PutArgs{Key: b("both"), Value: b("text")})
		require.Equal(t, rpc.CodeBadCounter, refused(c, alice, "kv", rpc.VerbTxn, add("both")).Code)
	})
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		_, reader := c.addUsers(c.nodes[0], "read *")
		release := model.Txn{Reservation: model.Reservation{ID: 1}}
		c.denied(reader, "kv", rpc.VerbTxn, &rpc.TxnArgs{Txn: release}, "may not write")
	})
}
