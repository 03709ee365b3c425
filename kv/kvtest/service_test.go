package kvtest_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// runPoliteService runs a service that writes when it starts, and writes a goodbye without a deadline when it stops.
func runPoliteService(c *kvtest.Cluster) *kvtest.Services[*kv.Store] {
	return c.RunService(func(ctx context.Context, i int, ready func(context.Context, *kv.Store)) error {
		store := c.Store(i)
		if _, err := store.Put(ctx, fmt.Append(nil, "hello/", i), nil); err != nil {
			return err
		}
		ready(ctx, store)
		<-ctx.Done()
		_, err := store.Put(context.WithoutCancel(ctx), fmt.Append(nil, "goodbye/", i), nil)
		return err
	})
}

func pick[S any](t *testing.T, services *kvtest.Services[S], nodes ...int) S {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	service, err := services.Pick(ctx, nodes...)
	require.NoError(t, err)
	return service
}

func requireNoService[S any](t *testing.T, services *kvtest.Services[S], nodes ...int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	_, err := services.Pick(ctx, nodes...)
	require.ErrorIs(t, err, context.DeadlineExceeded)
}

func TestAServiceSaysGoodbyeOnAStopButNotInACrash(t *testing.T) {
	t.Parallel()
	for _, test := range []struct{ nodes, victim int }{{1, 0}, {3, 0}, {3, 1}} {
		synctest.Test(t, func(t *testing.T) {
			c, i := kvtest.New(t, test.nodes), test.victim
			services := runPoliteService(c)
			goodbyeAfter := func(end func(int)) error {
				pick(t, services, i)
				end(i)
				requireNoService(t, services, i)
				c.Restart(i)
				_, err := pick(t, services, i).Get(t.Context(), fmt.Append(nil, "goodbye/", i))
				return err
			}
			require.ErrorIs(t, goodbyeAfter(c.Crash), kv.ErrNotFound, test)
			require.NoError(t, goodbyeAfter(c.Stop), test)
		})
	}
}

func TestAServiceThatWaitsForAMajorityBlocksNoFault(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		services := runPoliteService(c)
		pick(t, services, 0)
		c.Crash(1)
		c.Crash(2)
		c.Stop(0) // Its goodbye waits.
		for _, end := range []func(int){c.Stop, c.Crash} {
			c.Restart(0) // Its hello waits.
			requireNoService(t, services)
			end(0)
		}
		c.Restart(0)
		c.Restart(1)
		put(t, pick(t, services, 0), "again")
	})
}

func TestAServiceFollowsItsDeployment(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 3, kvtest.Options{Voters: 3})
		c.Stop(2)
		var running [5]atomic.Int32
		services := c.RunService(func(ctx context.Context, i int, ready func(context.Context, int)) error {
			assert.EqualValues(t, 1, running[i].Add(1), "two instances on node %d", i)
			defer running[i].Add(-1)
			ready(context.Background(), i)
			<-ctx.Done()
			time.Sleep(time.Second)
			return nil
		})
		requireOn := func(nodes ...int) {
			t.Helper()
			synctest.Wait()
			picked := map[int]bool{}
			for range 200 {
				picked[pick(t, services)] = true
			}
			require.Len(t, picked, len(nodes))
			for _, i := range nodes {
				require.Contains(t, picked, i)
			}
		}
		requireOn(0, 1)
		c.Restart(2)
		c.RunFaults(5 * time.Second)
		requireOn(0, 1, 2)
		c.AddReplicas(2)
		c.StopReplicas(0, 1)
		requireOn(2, 3, 4)
		c.Wipe(2)
		requireOn(3, 4)
		require.Zero(t, running[0].Load()+running[1].Load()+running[2].Load())
		c.Restart(2)
		requireOn(2, 3, 4)
	})
}

func TestAServiceIsReadyAsLongAsTheContextThatItPasses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		active, resign := context.WithCancel(t.Context())
		services := kvtest.New(t, 1).RunService(func(ctx context.Context, _ int, ready func(context.Context, int)) error {
			ready(active, 7)
			<-ctx.Done()
			return nil
		})
		require.Equal(t, 7, pick(t, services))
		resign()
		requireNoService(t, services)
	})
}

// failureRecorder is a recorder that also collects the calls of Errorf.
type failureRecorder struct {
	recorder
	found []string
}

func (f *failureRecorder) Errorf(format string, args ...any) {
	f.found = append(f.found, fmt.Sprintf(format, args...))
}

func TestAServiceThatFailsIsRestarted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := &failureRecorder{recorder: recorder{TB: t}}
		starts := 0
		services := kvtest.New(f, 1).RunService(func(ctx context.Context, _ int, ready func(context.Context, int)) error {
			starts++
			ready(ctx, starts)
			if starts == 1 {
				return errors.New("out of luck")
			}
			<-ctx.Done()
			return ctx.Err()
		})
		synctest.Wait()
		require.Equal(t, 2, pick(t, services))
		require.Equal(t, []string{"kvtest: the service on node 0 failed, and restarts in 1s: out of luck"}, f.lines)
		require.Empty(t, f.found)
	})
}

func TestAServiceThatIgnoresItsContextFailsTheTest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := &failureRecorder{recorder: recorder{TB: t}}
		c := kvtest.New(f, 1)
		require.PanicsWithValue(t, "kvtest: RunService: expected a function, found nil", func() { c.RunService[int](nil) })

		c.RunService(func(context.Context, int, func(context.Context, int)) error { return nil })
		synctest.Wait()
		require.Len(t, f.found, 1)
		require.Contains(t, f.found[0], "returned nil; expected it to run until its context ends")

		c.RunService(func(context.Context, int, func(context.Context, int)) error {
			<-t.Context().Done()
			return nil
		})
		synctest.Wait()
		c.Crash(0)
		require.Len(t, f.found, 2)
		require.Contains(t, f.found[1], "still runs 1m0s after its node has closed")
	})
}
