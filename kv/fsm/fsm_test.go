package fsm_test

import (
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"maps"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/fsm"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// tally counts how often each body was applied. Its snapshots differ from one call to the next.
type tally struct {
	Counts map[string]int
	// hook is called at the start of each method, with its name.
	hook func(method string) error
}

func (m *tally) Apply(e fsm.Entry) ([]byte, error) {
	if err := m.hook("Apply"); err != nil {
		return nil, err
	}
	switch string(e.Body) {
	case "reject":
		return nil, fmt.Errorf("%w: not this one", fsm.ErrRejected)
	case "large result":
		return make([]byte, fsm.MaxResultBytes+1), nil
	case "time":
		return e.Time.MarshalText()
	}
	m.Counts[string(e.Body)]++
	return strconv.AppendInt(e.Body[:0], int64(m.Counts[string(e.Body)]), 10), nil // the body is the machine's
}

func (m *tally) Snapshot(w io.Writer) error {
	if err := m.hook("Snapshot"); err != nil {
		return err
	}
	return gob.NewEncoder(w).Encode(m.Counts)
}

func (m *tally) Restore(r io.Reader) error {
	if err := m.hook("Restore"); err != nil {
		return err
	}
	return gob.NewDecoder(r).Decode(&m.Counts)
}

// frozenTally writes its snapshots from a copy.
type frozenTally struct{ *tally }

func (m frozenTally) Freeze() func(io.Writer) error {
	return (&tally{Counts: maps.Clone(m.Counts), hook: m.hook}).Snapshot
}

// cluster runs a tally beside the store. It takes a snapshot every 64 KiB and keeps little of the log.
type cluster struct {
	*kvtest.Cluster
	t *testing.T
	// hook, if set, is called by the machines.
	hook atomic.Pointer[func(node int, method string) error]
}

func newCluster(t *testing.T, nodes int, freeze bool) *cluster {
	c := &cluster{t: t}
	c.Cluster = kvtest.NewWith(t, nodes, kvtest.Options{Configure: func(i int, opts *kv.HostOptions) {
		group := kv.MachineGroup(2, "tally", fsm.Factory(func() fsm.Machine {
			m := &tally{Counts: map[string]int{}, hook: func(method string) error {
				if hook := c.hook.Load(); hook != nil {
					return (*hook)(i, method)
				}
				return nil
			}}
			if freeze {
				return frozenTally{m}
			}
			return m
		}))
		group.SegmentSize, group.ImageEveryBytes, group.KeepBytes = 1<<16, 1<<16, 1
		opts.Groups[1] = group
	}})
	return c
}

// on runs hook at each call of a method on a node.
func (c *cluster) on(node int, method string, hook func() error) {
	f := func(i int, called string) error {
		if i == node && called == method {
			return hook()
		}
		return nil
	}
	c.hook.Store(&f)
}

func (c *cluster) replica(i int) *fsm.Replica[fsm.Machine] {
	r, err := fsm.Attach[fsm.Machine](c.Host(i).Group("tally"))
	require.NoError(c.t, err)
	return r
}

func (c *cluster) propose(i int, body string) string {
	result, err := c.replica(i).Propose(c.t.Context(), []byte(body))
	require.NoError(c.t, err)
	return string(result)
}

// grow adds n keys of 10 KiB.
func (c *cluster) grow(i, n int) {
	for key := range n {
		c.propose(i, fmt.Sprint(key, strings.Repeat(".", 10<<10)))
	}
}

// reader is Read or ReadLocal.
type reader func(context.Context, func(fsm.Machine) error) error

func counts(ctx context.Context, read reader) (all map[string]int, err error) {
	err = read(ctx, func(m fsm.Machine) error {
		if frozen, ok := m.(frozenTally); ok {
			m = frozen.tally
		}
		all = maps.Clone(m.(*tally).Counts)
		return nil
	})
	return all, err
}

func (c *cluster) counts(read reader) map[string]int {
	all, err := counts(c.t.Context(), read)
	require.NoError(c.t, err)
	return all
}

func TestEveryReplicaProposesAndReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, false)
		for i := range 3 {
			require.Equal(t, strconv.Itoa(i+1), c.propose(i, "a"))
			require.Equal(t, i+1, c.counts(c.replica(i).ReadLocal)["a"], "a replica sees its own proposal")
			require.Equal(t, i+1, c.counts(c.replica((i + 1) % 3).Read)["a"])
			require.Contains(t, c.propose(i, "time"), time.Now().UTC().Format("2006-01-02T15:04"))

			_, err := c.replica(i).Propose(t.Context(), []byte("reject"))
			require.ErrorIs(t, err, fsm.ErrRejected)
			require.EqualError(t, err, "rejected: not this one")
			_, err = c.replica(i).Propose(t.Context(), []byte("large result"))
			require.ErrorIs(t, err, kv.ErrUncertain)
			require.ErrorContains(t, err, "was applied")
			_, err = c.replica(i).Propose(t.Context(), make([]byte, 1<<14))
			require.ErrorIs(t, err, kv.ErrTooLarge)
		}
		require.ErrorIs(t, c.replica(0).Read(t.Context(), func(fsm.Machine) error { return io.EOF }), io.EOF)

		c.Isolate(0)
		require.Equal(t, "4", c.propose(c.LeaderOf("tally"), "a"))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := counts(ctx, c.replica(0).Read)
		require.ErrorIs(t, err, context.DeadlineExceeded, "the old leader serves no stale read")
		require.Equal(t, 3, c.counts(c.replica(0).ReadLocal)["a"])

		stopped := c.replica(1)
		c.Stop(1)
		_, err = counts(t.Context(), stopped.ReadLocal)
		require.ErrorIs(t, err, kv.ErrClosed)
	})
}

func TestStateSurvivesRestartsAndReachesNewNodes(t *testing.T) {
	for _, freeze := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 3, freeze)
			var restores [4]atomic.Int32
			hook := func(i int, method string) error {
				if method == "Restore" {
					restores[i].Add(1)
				}
				return nil
			}
			c.hook.Store(&hook)
			c.Crash(2)
			c.grow(1, 80) // a snapshot has several chunks
			time.Sleep(5 * time.Second)
			want := c.counts(c.replica(0).Read)
			require.Len(t, want, 80)
			c.Isolate(2)
			c.Restart(2)
			lagging := c.replica(2)
			c.Heal()
			require.Equal(t, want, c.counts(lagging.Read), "the handle follows an installed snapshot")
			c.Add()
			c.Crash(0)
			c.Restart(0)
			c.Restart(1)
			for i := range 4 {
				require.Equal(t, want, c.counts(c.replica(i).Read), "node %d", i)
				require.Positive(t, restores[i].Load(), "node %d", i)
			}
		})
	}
}

func TestASnapshotPausesOnlyItsGroup(t *testing.T) {
	for _, freeze := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 1, freeze)
			resume := make(chan struct{})
			c.on(0, "Snapshot", func() error { <-resume; return nil })
			c.grow(0, 7) // the last one starts the snapshot

			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := c.replica(0).Propose(ctx, []byte("meanwhile"))
			require.Equal(t, freeze, err == nil, "%v", err)
			require.Equal(t, freeze, c.counts(c.replica(0).ReadLocal)["meanwhile"] == 1)
			_, err = c.Store(0).Put(t.Context(), []byte("key"), nil)
			require.NoError(t, err)

			close(resume)
			time.Sleep(time.Second)
			require.NotZero(t, c.Host(0).Group("tally").SnapshotBytes())
			c.Restart(0)
			require.Equal(t, 1, c.counts(c.replica(0).Read)["meanwhile"])
		})
	}
}

func TestASlowReadPausesOnlyItsGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, false)
		r, ctx := c.replica(0), t.Context()
		var proposer sync.WaitGroup
		require.NoError(t, r.Read(ctx, func(m fsm.Machine) error {
			proposer.Go(func() { _, _ = r.Propose(ctx, []byte("a")) })
			time.Sleep(time.Second)
			require.Empty(t, m.(*tally).Counts)
			_, err := c.Store(0).Put(ctx, []byte("key"), nil)
			require.NoError(t, err)

			short, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			_, err = counts(short, r.ReadLocal)
			require.ErrorIs(t, err, context.DeadlineExceeded, "later reads don't starve the entry")
			return nil
		}))
		proposer.Wait()
		require.Panics(t, func() { _ = r.Read(ctx, func(fsm.Machine) error { panic("in a read") }) })
		require.Equal(t, "2", c.propose(0, "a"))
	})
}

func TestReadsAreSafeAgainstApply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, false)
		var callers sync.WaitGroup
		for i := range 6 {
			r, body := c.replica(i%3), fmt.Sprint(i, strings.Repeat(".", 2<<10))
			callers.Go(func() {
				for n := 1; n <= 20; n++ {
					_, failed := r.Propose(t.Context(), []byte(body))
					all, err := counts(t.Context(), []reader{r.Read, r.ReadLocal}[n%2])
					if err = errors.Join(failed, err); err != nil || all[body] != n {
						t.Errorf("caller %d read %d after %d proposals: %v", i, all[body], n, err)
					}
				}
			})
		}
		callers.Wait()
	})
}

var errBug = errors.New("a bug in the machine")

func TestAFaultOfTheMachineStopsOnlyThatReplica(t *testing.T) {
	faults := map[string]func() error{"failed": func() error { return errBug }, "panicked": func() error { panic(errBug) }}
	for _, method := range []string{"Apply", "Snapshot", "Restore", "Restore at the start"} {
		for how, fault := range faults {
			t.Run(method+" "+how, func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) { testFault(t, method, how, fault) })
			})
		}
	}
}

// explosive panics with itself, which package fmt does not survive.
type explosive struct{}

func (e explosive) Error() string { panic(e) }

func TestAnErrorWhoseMethodsPanicStopsOnlyThatReplica(t *testing.T) {
	faults := map[string]func() error{
		"a nil pointer of type *strconv.NumError": func() error { return (*strconv.NumError)(nil) },
		"panics when it is printed":               func() error { panic(explosive{}) },
	}
	for _, method := range []string{"Apply", "Snapshot"} {
		for text, fault := range faults {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, false)
				c.on(2, method, fault)
				c.grow(0, 30)
				time.Sleep(8 * time.Second)
				_, err := c.replica(2).Propose(t.Context(), nil)
				require.ErrorContains(t, err, text)
				require.NotErrorIs(t, err, errBug)
				require.Equal(t, "1", c.propose(1, "a"), "the other replicas")
			})
		}
	}
}

func testFault(t *testing.T, when, how string, fault func() error) {
	c := newCluster(t, 3, false)
	method, _, _ := strings.Cut(when, " ")
	c.on(2, method, fault)
	if when == "Restore" {
		c.Crash(2)
	}
	c.grow(0, 30)
	time.Sleep(3 * time.Second)
	if method == "Restore" {
		c.Restart(2)
	}
	time.Sleep(5 * time.Second)

	require.ErrorContains(t, c.Host(2).Healthy(), "tally")
	_, ofPropose := c.replica(2).Propose(t.Context(), nil)
	_, ofRead := counts(t.Context(), c.replica(2).ReadLocal)
	for _, err := range []error{ofPropose, ofRead} {
		require.ErrorAs(t, err, new(*kv.FailedError))
		require.ErrorContains(t, err, fmt.Sprintf("fsm: %s %s: %v", method, how, errBug))
		require.Equal(t, how == "failed", errors.Is(err, errBug))
	}
	_, err := c.Store(2).Put(t.Context(), []byte("key"), nil)
	require.NoError(t, err, "the node's other groups")
	require.Equal(t, "1", c.propose(1, "a"), "the other replicas")

	c.hook.Store(nil)
	c.Restart(2)
	require.Equal(t, c.counts(c.replica(0).Read), c.counts(c.replica(2).Read), "after the fix")
}

func TestAFullDiskIsNoFaultOfTheMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, false)
		c.grow(0, 60) // Snapshot now has to wait for the disk
		time.Sleep(time.Second)
		before := c.Host(0).Group("tally").SnapshotBytes()
		var started atomic.Bool
		full := make(chan struct{})
		c.on(0, "Snapshot", func() error {
			started.Store(true)
			<-full
			return nil
		})
		for !started.Load() {
			c.propose(0, strings.Repeat("x", 10<<10))
			synctest.Wait()
		}
		c.FillDisk(0)
		close(full)
		time.Sleep(3 * time.Second)
		require.Equal(t, before, c.Host(0).Group("tally").SnapshotBytes(), "the snapshot was abandoned")
		c.FreeDisk(0)
		time.Sleep(5 * time.Second)
		require.Equal(t, "1", c.propose(0, "a"))
		time.Sleep(time.Second)
		require.Greater(t, c.Host(0).Group("tally").SnapshotBytes(), before)
	})
}

func TestAFactoryMustReturnANewMachine(t *testing.T) {
	shared := &tally{Counts: map[string]int{}}
	for want, newMachine := range map[string]func() *tally{
		"the one that it returned before": func() *tally { return shared },
		"found nil":                       func() *tally { return nil },
		"panicked: no memory":             func() *tally { panic("no memory") },
	} {
		synctest.Test(t, func(t *testing.T) {
			factory, starts := fsm.Factory(newMachine), 0
			c := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
				if starts++; starts > 1 {
					opts.Groups = append(opts.Groups, kv.MachineGroup(3, "tally", factory))
				}
			}})
			c.Restart(0)
			c.Restart(0)
			_, err := fsm.Attach[*tally](c.Host(0).Group("tally"))
			require.ErrorAs(t, err, new(*kv.FailedError))
			require.ErrorContains(t, err, want)
			_, err = c.Store(0).Put(t.Context(), []byte("key"), nil)
			require.NoError(t, err)
		})
	}
}

func TestOnlyAttachReachesTheMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, false)
		host := c.Host(0)
		_, err := fsm.Attach[*tally](host.Group("missing"))
		require.ErrorIs(t, err, kv.ErrNoGroup)
		_, err = fsm.Attach[*tally](host.Group("kv"))
		require.ErrorContains(t, err, "was not opened with fsm.Factory")
		_, err = fsm.Attach[frozenTally](host.Group("tally"))
		require.ErrorContains(t, err, "expected a machine of type fsm_test.frozenTally")

		remote := c.Client().Log("tally")
		_, embedded := host.Log("tally").Append(t.Context(), nil)
		_, appended := remote.Append(t.Context(), nil)
		for _, err := range []error{embedded, appended, remote.Trim(t.Context(), 2)} {
			require.ErrorAs(t, err, new(*kv.InvalidError))
			require.ErrorContains(t, err, "state machine")
		}
	})
}
