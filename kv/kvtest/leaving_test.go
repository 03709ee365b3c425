package kvtest_test

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func failReplica(c *kvtest.Cluster, i int, store string) {
	_ = c.Host(i).Store(store).Group().Fail(errors.New("broken"))
}

func TestAReplicaThatStoresNothingIsNoPartOfTheMajorityThatStays(t *testing.T) {
	faults := map[string]func(c *kvtest.Cluster, i int){
		"it has failed":    func(c *kvtest.Cluster, i int) { failReplica(c, i, "acme") },
		"its disk is full": (*kvtest.Cluster).FillDisk,
	}
	for name, fault := range faults {
		for _, inPlace := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, in place: %t", name, inPlace), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := slowCluster(t, 5, 5, func(opts *kv.HostOptions) { opts.Node.RestartsInPlace = inPlace })
					placeSlowStore(t, c, "acme", 15)
					holders, _ := holdersOf(c, "acme")
					fault(c, holders[1])
					requireWritable(t, c, "acme")
					_, errs := closeTogether(c, holders[0])
					require.NoError(t, errs[0])
					requireWritable(t, c, "acme")
					c.Crash(holders[1])
				})
			})
		}
	}
}

func TestAStoreThatHasLostItsMajorityDelaysNoRestart(t *testing.T) {
	for _, inPlace := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := slowCluster(t, 5, 3, func(opts *kv.HostOptions) { opts.Node.RestartsInPlace = inPlace })
			placeSlowStore(t, c, "acme", 1)
			holders, _ := holdersOf(c, "acme")
			failReplica(c, holders[1], "acme")
			failReplica(c, holders[2], "acme")
			time.Sleep(5 * time.Second)
			took, errs := closeTogether(c, holders[0])
			require.NoError(t, errs[0], "in place: %t", inPlace)
			require.Less(t, took, 8*time.Second)
			c.Crash(holders[1])
			c.Crash(holders[2])
		})
	}
}

func TestCloseFailsIfTheNodesThatTookOverAreTooFew(t *testing.T) {
	for _, seconds := range []int{0, 10} {
		synctest.Test(t, func(t *testing.T) {
			c := slowCluster(t, 3, 3, nil)
			placeSlowStore(t, c, "acme", seconds)
			c.AddReplicas(1)
			took, errs := closeTogether(c, 0, 1, 2)
			require.ErrorContains(t, errors.Join(errs...), `"acme"`, "a copy takes %d s", seconds)
			require.Less(t, took, 30*time.Second)
			for i, err := range errs {
				if err != nil {
					c.Restart(i)
				}
			}
			requireWritable(t, c, "acme")
		})
	}
}

func TestASwitchOutlastsAFaultOfOneNode(t *testing.T) {
	var cutOff int
	faults := map[string]func(c *kvtest.Cluster, added []int){
		"a new disk fills":      func(c *kvtest.Cluster, added []int) { c.FillDisk(added[2]) },
		"a new node crashes":    func(c *kvtest.Cluster, added []int) { c.Crash(added[2]) },
		"a new node is cut off": func(c *kvtest.Cluster, added []int) { c.Isolate(added[2]) },
		"the leader is cut off": func(c *kvtest.Cluster, _ []int) {
			cutOff = c.LeaderOf("acme")
			c.Isolate(cutOff)
		},
	}
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := slowCluster(t, 3, 3, nil)
				placeSlowStore(t, c, "acme", 10)
				added := c.AddReplicas(3)
				cutOff = -1
				time.AfterFunc(4*time.Second, func() { fault(c, added) })
				_, errs := closeTogether(c, 0, 1, 2)
				for i, err := range errs {
					if i != cutOff { // It can't learn that the others have succeeded.
						require.NoError(t, err)
					}
				}
				requireWritable(t, c, "acme")
			})
		})
	}
}

func TestNodesThatStopOneAfterAnotherKeepALargeStore(t *testing.T) {
	for _, inPlace := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := slowCluster(t, 3, 3, func(opts *kv.HostOptions) { opts.Node.RestartsInPlace = inPlace })
			placeSlowStore(t, c, "acme", 20)
			c.AddReplicas(3)
			for i := range 6 {
				if i == 3 {
					requireWritable(t, c, "acme")
				}
				_, errs := closeTogether(c, i)
				require.NoError(t, errs[0], "node %d, in place: %t", i, inPlace)
			}
		})
	}
}

func TestAWholeClusterStopsQuickly(t *testing.T) {
	fillEarly := func(c *kvtest.Cluster, i int) {
		c.FillDisk(i)
		time.Sleep(5 * time.Second)
	}
	for name, x := range map[string]struct {
		// before happens to a node without the store, and gap is the time between two signals.
		before func(c *kvtest.Cluster, i int)
		gap    time.Duration
		// delay is an expected wait for a spare.
		delay time.Duration
	}{
		"a disk is full":         {before: fillEarly},
		"a disk has just filled": {before: (*kvtest.Cluster).FillDisk},
		"a node is cut off":      {before: (*kvtest.Cluster).Isolate, delay: 5 * time.Second}, // It still seems to be connected.
		"signals 20 ms apart":    {gap: 20 * time.Millisecond},
		"signals 300 ms apart":   {gap: 300 * time.Millisecond},
		"signals 2 s apart":      {gap: 2 * time.Second},
	} {
		for _, seconds := range []int{0, 15} {
			t.Run(fmt.Sprintf("%s, copies take %d s", name, seconds), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := slowCluster(t, 5, 3, nil)
					placeSlowStore(t, c, "acme", seconds)
					holders, others := holdersOf(c, "acme")
					if x.before != nil {
						x.before(c, others[1])
					}
					began := time.Now()
					errs := make([]error, c.Size())
					var closing sync.WaitGroup
					for n, i := range slices.Concat(holders, others) {
						closing.Go(func() {
							time.Sleep(time.Duration(n) * x.gap)
							errs[n] = c.Host(i).Close()
						})
					}
					closing.Wait()
					require.NoError(t, errors.Join(errs...))
					// A transfer of leadership to a node that has just stopped can take 2 s.
					require.Less(t, time.Since(began), 4*x.gap+x.delay+4*time.Second)
					c.StopReplicas(c.Replicas()...)
				})
			})
		}
	}
}
