package sim

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/backup/revisions"
	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/internal/store/watch"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

var raiseSeeds = flag.Uint64("raise-seeds", tier.Pick[uint64](1, 2),
	"how many seeds TestRevisionsAreRaisedUnderFaults runs")

// raiseRun raises the revision among writes, leases and watches, and checks each committed entry.
type raiseRun struct {
	*referenceRun
	// floors has the floor of each raise, and seen the revision that a transaction compares, by body.
	floors, seen map[string]model.Revision
	// skipped has the first and last revision of each gap. latest is the revision of the last raise.
	skipped [][2]model.Revision
	latest  model.Revision
	// idle has a watch of a key that is never written for each machine.
	idle map[*kvmachine.Machine]*idleWatch
}

type idleWatch struct {
	*watch.Watcher
	from  model.Revision
	woken bool
}

func (r *raiseRun) draw(m *kvmachine.Machine) (body []byte) {
	r.checkWatch(m)
	r.checkWaitingReads()
	lease := model.LeaseID(1 + r.random.IntN(3))
	switch kind := r.random.IntN(60); {
	case kind == 0:
		floor := 1 + m.Revision() + model.Revision(r.random.Uint64N(1<<40))
		if r.random.IntN(4) == 0 {
			floor = 1
		}
		body = kvmachine.AppendRaise(nil, floor)
		r.floors[string(body)] = floor
	case kind < 5:
		body = kvmachine.AppendGrant(nil, lease, 2*time.Second)
	case kind < 10:
		body = kvmachine.AppendClock(nil, uint64(r.Now().Milliseconds()))
	case kind < 20 && len(r.skipped) > 0: // at or next to the bounds of a recent gap
		gap := r.skipped[max(0, len(r.skipped)-1-r.random.IntN(3))]
		seen := gap[r.random.IntN(2)] + model.Revision(r.random.IntN(3)) - 1
		body = kvmachine.AppendTxn(nil, model.If(kvop.StreamSeen("s", seen)).Then(model.Put([]byte("seen"), nil)))
		r.seen[string(body)] = seen
	default: // large, so that logs are trimmed
		key := []byte{byte('a' + r.random.IntN(6))}
		body = kvmachine.AppendPut(nil, key, make([]byte, 2<<10))
	}
	return body
}

// checkWatch requires that skipping revisions wakes and ends a watch that has had no change.
func (r *raiseRun) checkWatch(m *kvmachine.Machine) {
	w := r.idle[m]
	skipsLater := func(gap revisions.Gap) bool { return gap.Floor > w.from && gap.Floor > gap.Last+1 }
	if w != nil && !slices.ContainsFunc(kvmachine.Gaps(m), skipsLater) {
		return
	}
	if w != nil {
		require.True(r.t, w.woken, "a watch from revision %d sleeps through a raise to %d", w.from, m.Compacted())
		_, _, err := w.Next()
		require.ErrorIs(r.t, err, model.ErrCompacted)
		w.Close()
		r.reached["ends a watch"] = true
	}
	w = &idleWatch{from: m.Revision() + 1}
	var err error
	w.Watcher, err = m.Watch(model.WatchOptions{Prefix: []byte("idle"), Revision: w.from}, func() { w.woken = true })
	require.NoError(r.t, err)
	_, _, err = w.Next()
	require.NoError(r.t, err)
	r.idle[m] = w
}

// checkWaitingReads requires that a read at the newest revision waits only for committed entries.
func (r *raiseRun) checkWaitingReads() {
	for _, s := range r.servers {
		if s.node == nil || kvmachine.Of(s.node.Group(kvGroup)).Revision() >= r.latest {
			continue
		}
		d := kvmachine.DemandOf(s.node.Group(kvGroup), model.AtLeastRevision(r.reference.Revision()))
		require.LessOrEqual(r.t, d.Index, r.reference.Applied(), "a read waits for an entry that may never come")
		r.reached["a read waits for a raise"] = true
	}
}

func (r *raiseRun) check(e statemachine.Entry) error {
	if floor, ok := r.floors[string(e.Body)]; ok {
		return r.checkRaise(e, floor)
	}
	result, err := r.applyToReference(e)
	if seen, ok := r.seen[string(e.Body)]; ok && err == nil {
		err = r.checkSeen(seen, result.Data.(*model.TxnResult).Succeeded)
	}
	return err
}

func (r *raiseRun) checkRaise(e statemachine.Entry, floor model.Revision) error {
	before, leases := r.reference.Revision(), r.reference.Leases()
	items, err := r.reference.Range(r.t.Context(), model.RangeOptions{KeysOnly: true})
	result, applyErr := r.applyToReference(e)
	if err := errors.Join(err, applyErr); err != nil {
		return err
	}
	now := r.reference.Revision()
	if now < floor || now <= before || model.Revision(result.Value) != now || r.reference.Compacted() != now {
		return fmt.Errorf("a raise from %d to %d returns %d, and leaves revision %d, compacted to %d",
			before, floor, result.Value, now, r.reference.Compacted())
	}
	r.skipped, r.latest = append(r.skipped, [2]model.Revision{before + 1, now - 1}), now
	after, err := r.reference.Range(r.t.Context(), model.RangeOptions{KeysOnly: true})
	if err != nil || fmt.Sprint(after.Items) != fmt.Sprint(items.Items) {
		return fmt.Errorf("a raise has changed the keys from %v to %v (%v)", items.Items, after.Items, err)
	}
	return r.checkLeases(leases)
}

// checkLeases requires that a raise has renewed every lease.
func (r *raiseRun) checkLeases(before []model.LeaseStatus) error {
	for _, was := range before {
		if l, err := r.reference.LeaseStatus(was.ID); err != nil || l.Left != l.TTL {
			return fmt.Errorf("after a raise, lease %d has %v of %v left (%v)", was.ID, l.Left, l.TTL, err)
		}
		if was.Left < was.TTL {
			r.reached["renews a lease"] = true
		}
	}
	return nil
}

func (r *raiseRun) checkSeen(seen model.Revision, held bool) error {
	lost := false
	for _, gap := range r.skipped {
		lost = lost || gap[0] <= seen && seen <= gap[1]
	}
	if r.reached[fmt.Sprint("seen is lost: ", lost)] = true; held == lost {
		return fmt.Errorf("revision %d counts as seen: %v, and the store has skipped %v", seen, held, r.skipped)
	}
	return nil
}

func TestRevisionsAreRaisedUnderFaults(t *testing.T) {
	reached, ran := map[string]bool{}, 0
	for seed := uint64(1); seed <= *raiseSeeds; seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			ran++
			r := &raiseRun{
				floors: map[string]model.Revision{}, seen: map[string]model.Revision{},
				idle: map[*kvmachine.Machine]*idleWatch{},
			}
			r.referenceRun = newReferenceRun(t, seed, rand.New(rand.NewPCG(seed, 21)), r, reached)
			r.runFaults()
			for _, s := range r.servers {
				require.Equal(t, kvmachine.Gaps(r.reference), kvmachine.Gaps(kvmachine.Of(s.node.Group(kvGroup))))
			}
		})
	}
	if t.Failed() || ran < 2 { // One seed need not reach everything.
		return
	}
	for _, what := range []string{
		reachedInstall, "ends a watch", "a read waits for a raise", "renews a lease",
		"seen is lost: true", "seen is lost: false",
	} {
		require.Contains(t, reached, what)
	}
}
