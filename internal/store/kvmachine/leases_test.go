package kvmachine

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/harness/enginetest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
	"github.com/ledgerkv/ledgerkv/statemachine/smtest"
)

// fed is a machine that is given entries of the highest format, one at a time.
type fed struct {
	*Machine
	t *testing.T
}

func newFed(t *testing.T) fed { return fed{NewMachine(btree.New()), t} }

func (f fed) do(body []byte) statemachine.Result {
	f.t.Helper()
	entry := statemachine.Entry{Index: f.Applied() + 1, Format: config.HighestFormat, Body: body}
	results := make([]statemachine.Result, 1)
	require.NoError(f.t, f.Apply([]statemachine.Entry{entry}, entry.Index, results))
	return results[0]
}

func (f fed) ok(body []byte) statemachine.Result {
	f.t.Helper()
	r := f.do(body)
	if refusal, refused := r.Data.(error); refused {
		require.NoError(f.t, refusal)
	}
	return r
}

func (f fed) refused(body []byte, why error) {
	f.t.Helper()
	before := f.Revision()
	refusal, _ := f.do(body).Data.(error)
	require.ErrorIs(f.t, refusal, why)
	require.Equal(f.t, before, f.Revision(), "a refused command changes nothing")
}

func (f fed) has(key string) bool {
	f.t.Helper()
	_, err := f.Get([]byte(key), model.Latest)
	if err != nil {
		require.ErrorIs(f.t, err, model.ErrNotFound)
	}
	return err == nil
}

func leased(key string, id model.LeaseID) model.Op {
	return model.PutWith([]byte(key), nil, model.PutOptions{Lease: id})
}

func (f fed) put(key string, id model.LeaseID) {
	f.t.Helper()
	f.ok(AppendSingle(nil, leased(key, id)))
}

func TestALeaseEndsByTheClock(t *testing.T) {
	t.Parallel()
	m := newFed(t)
	m.ok(AppendClock(nil, 5000))
	m.ok(AppendGrant(nil, 7, time.Second))
	m.put("a", 7)
	m.put("b", 7)
	m.put("c", 0)
	m.ok(AppendClock(nil, 5300)) // the grant was before this, so the lease ends at 6304
	m.ok(AppendClock(nil, 6303))
	require.True(t, m.has("a"))
	before := m.Revision()
	m.ok(AppendClock(nil, 6304))
	require.False(t, m.has("a") || m.has("b"))
	require.True(t, m.has("c"))
	require.Equal(t, before+1, m.Revision(), "all keys go at one revision")
	require.Empty(t, m.Leases())
	m.refused(AppendSingle(nil, leased("a", 7)), model.ErrLeaseNotFound)
	m.refused(AppendRevoke(nil, 7), model.ErrLeaseNotFound)
	require.Equal(t, MissingLeases{7}, m.do(AppendRenew(nil, 7)).Data)
}

func TestARenewedLeaseHasItsWholeTTL(t *testing.T) {
	t.Parallel()
	m := newFed(t)
	m.ok(AppendGrant(nil, 7, time.Second))
	m.put("a", 7)
	for at := uint64(0); at < 5000; at += 900 {
		m.ok(AppendClock(nil, at))
		require.Nil(t, m.do(AppendRenew(nil, 7)).Data)
	}
	m.ok(AppendClock(nil, 5000))
	m.ok(AppendClock(nil, 5999+clockError))
	status, err := m.LeaseStatus(7)
	require.NoError(t, err)
	require.Equal(t, model.LeaseStatus{ID: 7, TTL: time.Second, Left: time.Millisecond, Keys: [][]byte{[]byte("a")}}, status)
	m.ok(AppendClock(nil, 6000+clockError))
	require.False(t, m.has("a"))
}

func TestAKeyHasTheLeaseOfItsLastPut(t *testing.T) {
	t.Parallel()
	m := newFed(t)
	m.ok(AppendGrant(nil, 1, time.Second))
	m.ok(AppendGrant(nil, 2, time.Second))
	m.refused(AppendGrant(nil, 2, time.Second), model.ErrLeaseExists)
	for _, key := range []string{"free", "moved", "gone", "stays"} {
		m.put(key, 1)
	}
	m.put("free", 0)
	m.put("moved", 2)
	m.ok(AppendDelete(nil, []byte("gone")))
	m.put("gone", 0)
	m.ok(AppendRevoke(nil, 1))
	require.True(t, m.has("free") && m.has("moved") && m.has("gone"))
	require.False(t, m.has("stays"))
	m.refused(AppendTxn(nil, model.Do(model.Put([]byte("x"), nil), leased("y", 1))), model.ErrLeaseNotFound)
	m.ok(AppendTxn(nil, model.If().Then(leased("x", 2)).Else(leased("y", 1))))
	m.ok(AppendRevoke(nil, 2))
	require.False(t, m.has("moved") || m.has("x"))
}

// TestManyLeasesEndInParts: a replica is not busy with them for long.
func TestManyLeasesEndInParts(t *testing.T) {
	t.Parallel()
	m := newFed(t)
	for id := model.LeaseID(1); id <= 10; id++ {
		m.ok(AppendGrant(nil, id, time.Second))
		var txn model.Txn
		for i := range maxEndedKeys / 4 {
			txn = txn.Then(leased(fmt.Sprintf("%d/%d", id, i), id))
		}
		m.ok(AppendTxn(nil, txn))
	}
	m.ok(AppendClock(nil, 1))
	for _, left := range []int{6, 2, 0} {
		m.ok(AppendClock(nil, 1000+clockSlack))
		require.Len(t, m.Leases(), left)
		_, overdue := m.leases.any()
		require.Equal(t, left > 0, overdue)
	}
}

func inOne(body []byte, id, sequence, acknowledged uint64) []byte {
	return Stamp(body, session.Write{ID: id, Sequence: sequence, Acknowledged: acknowledged})
}

func TestAWriteOfASessionHappensOnce(t *testing.T) {
	t.Parallel()
	m := newFed(t)
	put := AppendPut(nil, []byte("k"), []byte("1"))
	m.refused(inOne(put, 7, 1, 1), model.ErrSessionEnded)
	m.ok(AppendGrant(nil, 7, time.Second))
	first := m.ok(inOne(put, 7, 1, 1))
	m.ok(AppendPut(nil, []byte("k"), []byte("2")))
	require.Equal(t, first, m.ok(inOne(put, 7, 1, 1)), "the result of the first time")
	require.EqualValues(t, 2, m.Revision())

	txn := model.If(model.Version([]byte("k")).Equals(2)).
		Then(model.Put([]byte("k"), []byte("3")), model.Get([]byte("k")), model.Range(model.RangeOptions{}))
	second := m.ok(inOne(AppendTxn(nil, txn), 7, 2, 1))
	require.True(t, second.Data.(*model.TxnResult).Succeeded)
	require.Equal(t, second, m.ok(inOne(AppendTxn(nil, txn), 7, 2, 1)))
	require.Equal(t, Deleted(1), m.ok(inOne(AppendDelete(nil, []byte("k")), 7, 3, 2)).Data)
	require.Equal(t, Deleted(1), m.ok(inOne(AppendDelete(nil, []byte("k")), 7, 3, 2)).Data)
	m.refused(inOne(put, 7, 1, 1), kvop.ErrMalformed) // it is acknowledged, so no client waits for it
	m.refused(inOne(put, 7, 2+kvlimit.MaxSessionWrites, 2), kvop.ErrMalformed)

	require.Nil(t, m.ok(inOne(AppendDelete(nil, []byte("k")), 7, 4, 4)).Data)
	m.ok(put)
	require.Nil(t, m.ok(inOne(AppendDelete(nil, []byte("k")), 7, 4, 4)).Data, "nothing was deleted, and nothing is by a late attempt")
	require.True(t, m.has("k"))

	m.ok(AppendRevoke(nil, 7))
	m.refused(inOne(put, 7, 5, 5), model.ErrSessionEnded)
	require.NoError(t, m.engine.(statemachine.AttributeEngine).Attributes(func(a statemachine.Attribute) bool {
		require.Contains(t, []byte{clockAttribute, oldestAttribute}, a.Key[0], "nothing of the session is left")
		return true
	}))
}

func TestASessionKeepsNoLargeResults(t *testing.T) {
	t.Parallel()
	m := newFed(t)
	m.ok(AppendGrant(nil, 7, time.Second))
	m.ok(AppendPut(nil, []byte("large"), make([]byte, kvlimit.MaxSessionReadBytes)))
	read := model.Do(model.Get([]byte("large")))
	m.ok(AppendTxn(nil, read))
	m.refused(inOne(AppendTxn(nil, read), 7, 2, 1), model.ErrTooLarge)
	m.refused(inOne(AppendTxn(nil, read.Then(model.Put([]byte("k"), nil))), 7, 1, 1), model.ErrTooLarge)
	m.ok(AppendTxn(nil, read.Then(model.Put([]byte("k"), nil))))
}

// TestACompactedRevisionIsTheFirstToWatch: its changes stay, and what is below it can't be read.
func TestACompactedRevisionIsTheFirstToWatch(t *testing.T) {
	t.Parallel()
	m := newFed(t)
	for range 5 {
		m.put("k", 0)
	}
	m.ok(AppendCompact(nil, 3))
	require.EqualValues(t, 3, m.Compacted())
	_, err := m.Get([]byte("k"), 2)
	require.ErrorIs(t, err, model.ErrCompacted)
	_, err = m.Get([]byte("k"), 3)
	require.NoError(t, err)
	view, err := m.engine.View(statemachine.Latest)
	require.NoError(t, err)
	var seen []statemachine.Revision
	require.NoError(t, view.Events(3, func(ev statemachine.Event) bool { seen = append(seen, ev.Item.Mod); return true }))
	require.Equal(t, []statemachine.Revision{3, 4, 5}, seen)
	require.NoError(t, view.Close())
}

// leaseCommands returns a random command about a few leases, sessions and keys.
func leaseCommands(rng *rand.Rand) []byte {
	id := model.LeaseID(1 + rng.IntN(5))
	key := fmt.Sprint(rng.IntN(12))
	switch rng.IntN(12) {
	case 0, 1:
		return AppendGrant(nil, id, time.Second+time.Duration(rng.IntN(3000))*time.Millisecond)
	case 2:
		return AppendRenew(nil, id, model.LeaseID(1+rng.IntN(5)))
	case 3:
		return AppendRevoke(nil, id)
	case 4, 5:
		return AppendClock(nil, rng.Uint64N(20_000))
	case 6:
		return AppendCompact(nil, model.Revision(1+rng.IntN(200)))
	case 7, 8:
		return AppendSingle(nil, leased(key, model.LeaseID(rng.IntN(3))*id))
	case 9:
		return AppendTxn(nil, model.If(model.Version([]byte(key)).Equals(0)).
			Then(leased(key, id), model.Range(model.RangeOptions{})).
			Else(model.Delete([]byte(key))))
	}
	sequence := uint64(1 + rng.IntN(30))
	body := AppendSingle(nil, leased(key, 0))
	if rng.IntN(2) == 0 {
		body = AppendTxn(nil, model.Do(model.Delete([]byte(key)), model.Range(model.RangeOptions{})))
	}
	return inOne(body, uint64(id), sequence, max(1, sequence-min(sequence, uint64(rng.IntN(10)))))
}

// TestLeasesAreStateOfTheMachine: whichever way the entries are cut, restored, or lost in a crash,
// every replica ends up with the same.
func TestLeasesAreStateOfTheMachine(t *testing.T) {
	t.Parallel()
	type machine struct {
		*Machine
		engine *enginetest.Model
	}
	open := func(engine *enginetest.Model) statemachine.Machine { return machine{NewMachine(engine), engine} }
	smtest.RunMachine(t, smtest.MachineKit{
		Format:  FormatLeases,
		Open:    func(testing.TB) statemachine.Machine { return open(enginetest.NewModel()) },
		Command: leaseCommands,
		Crash: func(_ testing.TB, m statemachine.Machine, rng *rand.Rand) statemachine.Machine {
			engine := m.(machine).engine
			engine.Settle(rng)
			return open(engine.Crash(rng))
		},
	})
}

// TestTheLeaseClockKeepsTime: late entries don't make it fall behind, each term continues from the
// reading in the state, and a stall counts as one interval.
func TestTheLeaseClockKeepsTime(t *testing.T) {
	t.Parallel()
	m := newFed(t)
	var c LeaseClock
	now := time.Hour // of the node's clock
	// turn lets time pass and returns by how much the lease clock has advanced.
	turn := func(passed time.Duration, term node.Term) time.Duration {
		now += passed
		before := m.leases.reading()
		m.ok(AppendRenew(nil, 1))
		if entry, _ := c.Entry(m.Machine, now, term, node.Index(m.Applied())); entry != nil {
			m.ok(entry)
		}
		return milliseconds(m.leases.reading() - before)
	}
	turn(0, 1)
	require.Zero(t, turn(time.Second, 1), "without leases there is nothing to count")
	m.ok(AppendClock(nil, 7000))
	m.ok(AppendGrant(nil, 1, 2*time.Second)) // too short for pauses
	turn(0, 1)
	for range 100 {
		turn(ClockInterval+70_500*time.Microsecond, 1)
	}
	require.EqualValues(t, 7000+27_050, m.leases.reading())
	require.Equal(t, maxClockStep, turn(maxClockStep, 1))
	for range 3 {
		require.Equal(t, ClockInterval, turn(10*time.Second, 1), "a stall")
	}

	require.Zero(t, turn(10*time.Second, 0))
	require.Zero(t, turn(10*time.Second, 3), "time without this leader is not for it to count")
	require.Equal(t, ClockInterval, turn(ClockInterval, 3))

	m.ok(AppendRenew(nil, 1))
	m.ok(AppendClock(nil, m.leases.reading()+5000)) // by the leader of term 4, while this one was paused
	require.Zero(t, turn(10*time.Second, 5))
	require.Equal(t, ClockInterval, turn(ClockInterval, 5))
}

// TestTheLeaseClockNeverRunsFast: whichever entries are dropped or delayed, two readings differ by
// no more than the time between them. Otherwise a lease could end early.
func TestTheLeaseClockNeverRunsFast(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 2))
	m := newFed(t)
	m.ok(AppendGrant(nil, 1, model.MaxLeaseTTL))
	var c LeaseClock
	var inFlight []byte
	var now, made, previous time.Duration
	for range 10_000 {
		now += time.Duration(rng.IntN(400)) * time.Millisecond
		if inFlight != nil && rng.IntN(2) == 0 {
			before := m.leases.reading()
			m.ok(inFlight)
			require.LessOrEqual(t, milliseconds(m.leases.reading()-before), made-previous)
			inFlight, previous = nil, made
		}
		if rng.IntN(4) == 0 {
			m.put("k", 0)
		}
		if entry, _ := c.Entry(m.Machine, now, 1, node.Index(m.Applied())); inFlight == nil && rng.IntN(4) > 0 {
			inFlight, made = entry, now
		}
	}
}
