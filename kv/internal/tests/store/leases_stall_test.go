package store_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// stallingVoter is the only voter of a store, in a synctest bubble. A test can pause it, delay its
// disk and its machine, and fill its disk.
type stallingVoter struct {
	*kv.Store
	clock *fastClock
	disk  *disk.Disk
	// flush and apply are how long a flush and a call of Apply take, as time.Duration.
	flush, apply atomic.Int64
	flushes      atomic.Int64
}

type slowFactory struct {
	statemachine.Factory
	delay *atomic.Int64
}

func (f slowFactory) Open(p statemachine.Place) (statemachine.Machine, error) {
	m, err := f.Factory.Open(p)
	if err != nil {
		return nil, err
	}
	return slowMachine{m.(*kvmachine.Machine), f.delay}, nil
}

type slowMachine struct {
	*kvmachine.Machine
	delay *atomic.Int64
}

func (m slowMachine) Apply(e []statemachine.Entry, applied statemachine.Index, r []statemachine.Result) error {
	time.Sleep(time.Duration(m.delay.Load()))
	return m.Machine.Apply(e, applied, r)
}

func openStallingVoter(t *testing.T) *stallingVoter {
	v := &stallingVoter{clock: &fastClock{start: time.Now()}, disk: disk.New(1)}
	v.disk.Before = func(op disk.Op) error {
		if op.Kind == disk.OpDatasync {
			v.flushes.Add(1)
			time.Sleep(time.Duration(v.flush.Load()))
		}
		return nil
	}
	n, err := node.Open(node.Options{Dir: "/node", FS: v.disk, Clock: v.clock, Logger: hosttest.Quiet})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, n.Close()) })
	f, err := kv.NewFactory(kv.BTree, kv.EngineOptions{})
	require.NoError(t, err)
	g, err := n.OpenGroup(node.GroupOptions{ID: 1, Name: "kv", Factory: slowFactory{f, &v.apply}, SegmentSize: 64 << 10})
	require.NoError(t, err)
	v.Store, err = kv.Attach(g)
	require.NoError(t, err)
	return v
}

// lifetime blocks until a lease has expired, and returns how long that took.
func (v *stallingVoter) lifetime(t *testing.T, id kv.LeaseID) time.Duration {
	began := time.Now()
	for hosttest.LeaseTTL(v.Group(), id) != 0 {
		require.Less(t, time.Since(began), time.Minute, "the lease does not expire")
		time.Sleep(10 * time.Millisecond)
	}
	return time.Since(began)
}

func TestTimeInWhichNothingCommitsDoesNotCountAgainstLeases(t *testing.T) {
	const ttl, spent, gap = 3 * time.Second, time.Second, 8 * time.Second
	stall := func(delay *atomic.Int64) {
		delay.Store(int64(gap))
		time.Sleep(gap / 2)
		delay.Store(0)
		time.Sleep(gap/2 + 200*time.Millisecond) // the stall began with the next clock entry
	}
	for name, outage := range map[string]func(*testing.T, *stallingVoter){
		"paused":        func(_ *testing.T, v *stallingVoter) { v.clock.pass(gap) },
		"stalled disk":  func(_ *testing.T, v *stallingVoter) { stall(&v.flush) },
		"stuck machine": func(_ *testing.T, v *stallingVoter) { stall(&v.apply) },
		"full disk": func(t *testing.T, v *stallingVoter) {
			v.disk.SetCapacity(v.disk.Used())
			for err := error(nil); err == nil; { // use up the space that the log has prepared
				ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
				_, err = v.Put(ctx, b("k"), nil)
				cancel()
			}
			time.Sleep(gap)
			v.disk.SetCapacity(0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				v := openStallingVoter(t)
				id, err := v.Grant(t.Context(), ttl)
				require.NoError(t, err)
				time.Sleep(spent)
				outage(t, v)
				left := v.lifetime(t, id)
				require.Greater(t, left, ttl-spent-500*time.Millisecond)
				require.Less(t, left, ttl-spent+time.Second)
			})
		})
	}
}

func TestLeasesExpireOnTimeWhileEntriesCommit(t *testing.T) {
	const ttl = 10 * time.Second
	for name, c := range map[string]struct {
		flush   time.Duration
		writers int
	}{
		"idle":            {time.Millisecond, 0},
		"busy":            {20 * time.Millisecond, 4},
		"idle, slow disk": {250 * time.Millisecond, 0},
		"busy, slow disk": {150 * time.Millisecond, 4},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				v := openStallingVoter(t)
				id, err := v.Grant(t.Context(), ttl)
				require.NoError(t, err)
				v.flush.Store(int64(c.flush))
				for range c.writers {
					go func() {
						for err := error(nil); err == nil; {
							_, err = v.Put(t.Context(), b("k"), nil)
						}
					}()
				}
				lived := v.lifetime(t, id)
				require.GreaterOrEqual(t, lived, ttl)
				require.Less(t, lived, ttl+time.Second)
			})
		})
	}
}

func TestAnIdleStoreFlushesOnlyItsRenewals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ttl, renewals = 5 * time.Second, 30
		v := openStallingVoter(t)
		id, err := v.Grant(t.Context(), ttl)
		require.NoError(t, err)
		hold := func() {
			for range renewals {
				time.Sleep(ttl / 3)
				require.NoError(t, v.KeepAlive(t.Context(), id))
			}
		}
		hold()
		before := v.flushes.Load()
		hold()
		// Each renewal is flushed, and a second later the log's durable mark.
		require.LessOrEqual(t, v.flushes.Load()-before, int64(2*renewals+2))
		lived := v.lifetime(t, id)
		require.GreaterOrEqual(t, lived, ttl)
		require.Less(t, lived, ttl+400*time.Millisecond)
	})
}
