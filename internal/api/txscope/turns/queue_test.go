package turns

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

func commitOf(keys ...string) *model.Txn {
	var t model.Txn
	for _, key := range keys {
		t.Compares = append(t.Compares, model.ModRevision([]byte(key)).Equals(1))
		t.Success = append(t.Success, model.Put([]byte(key), nil))
	}
	return &t
}

// takeTurn commits as an Update does, and returns how long it has waited.
func takeTurn(t *testing.T, q *Queue, keys ...string) time.Duration {
	began := time.Now()
	ticket := NewTicket()
	for !q.Begin("", ticket, commitOf(keys...), nil) {
		q.Wait(t.Context(), ticket)
	}
	q.End(ticket, false)
	return time.Since(began)
}

func TestTheUpdatesOfALostClientExpireTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := NewQueue()
		require.True(t, q.Begin("", 1, commitOf("a"), nil))
		for i := range 300 {
			ticket := NewTicket()
			require.False(t, q.Begin("", ticket, commitOf("a"), nil))
			switch i % 3 {
			case 1:
				go q.Wait(t.Context(), ticket)
			case 2:
				require.False(t, q.Begin("", ticket, commitOf("a"), nil))
			}
		}
		q.End(1, false)
		require.LessOrEqual(t, takeTurn(t, q, "a"), maxWait+3*MaxHold)
		require.Empty(t, q.claims)
		require.Empty(t, q.lines)
	})
}

func TestALongLineDoesNotDelayOtherKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := NewQueue()
		require.True(t, q.Begin("", 1, commitOf("a"), nil))
		require.False(t, q.Begin("", 2, commitOf("a"), nil))
		require.False(t, q.Begin("", 3, commitOf("a", "b"), nil))
		time.AfterFunc(maxWait, func() { q.End(1, false) })
		for range 2 * maxPasses {
			require.Zero(t, takeTurn(t, q, "b"))
		}

		// Once it is next on both keys, nothing passes it.
		q.End(1, false)
		require.False(t, q.Begin("", 4, commitOf("b"), nil))
		q.End(2, false)
		require.True(t, q.Begin("", 3, commitOf("a", "b"), nil))
	})
}

func TestOneCallerCannotTakeThePlacesOfOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := NewQueue()
		for i := range Ticket(maxClaims + 1) {
			require.Equal(t, i == 0 || i == maxClaims, q.Begin("greedy", 10+i, commitOf("a"), nil))
		}
		require.True(t, q.Begin("other", 1, commitOf("b"), nil))
		require.False(t, q.Begin("other", 2, commitOf("b"), nil), "it still takes turns")
		time.Sleep(2 * MaxHold)
		q.End(1, false)
		q.End(10, false)
		require.Empty(t, q.places)
	})
}

func TestARangeKeepsItsLineWhileItMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := NewQueue()
		begin := func(ticket Ticket, from, to, key string) bool {
			commit := model.If(
				model.ModRevision([]byte(from)).Less(1).ForRange([]byte(to)),
				model.Count([]byte(from), []byte(to)).Equals(1),
			).Then(model.Put([]byte(key), nil))
			return q.Begin("", ticket, &commit, nil)
		}
		require.True(t, begin(1, "b1", "c", "b2"))
		require.False(t, begin(2, "b1", "c", "b2"))
		require.False(t, begin(3, "b7", "c", "b8"), "another node has added keys")
		require.True(t, begin(4, "c", "d", "c"), "an adjacent range")
		for ticket := range Ticket(4) {
			q.End(ticket+1, false)
		}
		require.Empty(t, q.lines)
		require.Empty(t, q.ranges)
	})
}
