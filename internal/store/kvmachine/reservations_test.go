package kvmachine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// contest is a machine with transactions that all read and write the key "k".
type contest struct {
	fed
	sequences map[model.LeaseID]uint64
}

func newContest(t *testing.T, sessions ...model.LeaseID) *contest {
	c := &contest{newFed(t), map[model.LeaseID]uint64{}}
	for _, id := range sessions {
		c.ok(AppendGrant(nil, id, time.Hour))
	}
	return c
}

// attempt returns the entry of a commit that reserves the key for a second if it fails.
func (c *contest) attempt(in model.LeaseID, id uint64, conflicts bool) []byte {
	txn := model.Do(model.Put([]byte("k"), nil))
	if conflicts {
		txn = txn.If(model.Version([]byte("absent")).Equals(1))
	}
	txn.Reservation = model.Reservation{ID: id, TTL: time.Second, Spans: []model.Span{{From: []byte("k")}}}
	c.sequences[in]++
	return InSession(AppendTxn(nil, txn), in, c.sequences[in], c.sequences[in])
}

// commit returns how many reservations a commit without a conflict has yielded to.
func (c *contest) commit(in model.LeaseID, id uint64) int {
	c.t.Helper()
	r := txnOf(c.t, c.ok(c.attempt(in, id, false)))
	require.Equal(c.t, r.Ahead == 0, r.Succeeded)
	return r.Ahead
}

func (c *contest) conflict(in model.LeaseID, id uint64) { c.ok(c.attempt(in, id, true)) }

// queued returns the length of the queue, as a newcomer without a session sees it.
func (c *contest) queued() int {
	txn := model.Txn{Success: []model.Op{model.Delete([]byte("k"))}, Reservation: model.Reservation{ID: 1}}
	return txnOf(c.t, c.ok(AppendTxn(nil, txn))).Ahead
}

func TestTransactionsCommitInTheOrderOfTheirReservations(t *testing.T) {
	c := newContest(t, 7, 8)
	empty := c.metadataHash()
	c.conflict(7, 1)
	require.Equal(t, 1, c.commit(8, 1), "the same ID in another session is another transaction")
	require.Equal(t, 2, c.commit(7, 2))
	c.conflict(8, 1) // keeps its place
	c.ok(AppendPut(nil, []byte("k"), nil))
	require.True(t, txnOf(t, c.ok(AppendTxn(nil, model.Do(model.Put([]byte("k"), nil))))).Succeeded)

	yielded := c.attempt(7, 2, false)
	require.Equal(t, 2, txnOf(t, c.ok(yielded)).Ahead)
	hash := c.metadataHash()
	c.fed = fed{NewMachine(c.engine), t} // loads the attributes
	require.Equal(t, hash, c.metadataHash())
	require.NotEqual(t, empty, hash)
	require.Equal(t, 2, txnOf(t, c.ok(yielded)).Ahead, "the session remembers the result")
	require.Zero(t, c.commit(7, 1))
	require.Equal(t, 1, c.commit(7, 2))
	require.Zero(t, c.commit(8, 1))
	require.Zero(t, c.commit(7, 2))
	require.Zero(t, c.queued())
}

func TestTheMetadataHashCoversReservations(t *testing.T) {
	a, b := newContest(t, 7), newContest(t, 7)
	a.conflict(7, 1)
	b.conflict(7, 2)
	require.NotEqual(t, a.metadataHash(), b.metadataHash())
}

func TestAReservationEndsWithItsTTLOrItsSession(t *testing.T) {
	c := newContest(t, 7, 8)
	c.conflict(7, 1)
	c.ok(AppendClock(nil, 200))
	c.conflict(8, 1)
	c.ok(AppendClock(nil, 1219))
	require.Equal(t, 2, c.queued())
	c.ok(AppendClock(nil, 1220))
	require.Equal(t, 1, c.queued())
	c.ok(AppendRevoke(nil, 8))
	require.Zero(t, c.queued())
	c.fed = fed{NewMachine(c.engine), t}
	require.Zero(t, c.queued())
}

func TestATransactionThatNeverSucceedsLetsOthersPass(t *testing.T) {
	c := newContest(t, 7)
	c.conflict(7, 1)
	for range maxHeadFailures {
		require.Equal(t, 1, c.commit(7, 2))
		c.conflict(7, 1)
	}
	require.Zero(t, c.commit(7, 2))
	require.Equal(t, 1, c.queued(), "it still precedes newcomers")
}

func TestNoSessionOrUserFillsTheQueue(t *testing.T) {
	c := newContest(t, 3, 4, 5, 6)
	for _, id := range []model.LeaseID{1, 2} {
		c.ok(AppendOwnedGrant(nil, id, time.Hour, session.Owner{User: "ann"}))
	}
	for i, shares := range []int{1, 1, 2, 3, 4, 4} {
		for id := range uint64(maxOwnReservations + 1) {
			c.conflict(model.LeaseID(i+1), id+1)
		}
		require.Equal(t, shares*maxOwnReservations, c.queued(), "after session %d", i+1)
	}
	require.Equal(t, maxReservations, c.queued())
}
