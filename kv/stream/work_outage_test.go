package stream_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

func TestStoppingTwoNodesForFourSecondsRestartsNoJob(t *testing.T) {
	for _, remote := range []bool{false, true} {
		for leader := range 3 {
			t.Run(fmt.Sprint("remote=", remote, ",leader=", leader), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { stopTwoNodes(t, remote, leader) })
			})
		}
	}
}

func stopTwoNodes(t *testing.T, remote bool, leader int) {
	cluster := kvtest.New(t, 3)
	cluster.SetLeader(leader)
	var starts atomic.Int64
	for range 2 {
		var db kv.DB = cluster.Store(0)
		if remote {
			db = cluster.Client()
		}
		fixture{t, t.Context(), db}.work(stream.WorkOptions{}, func(ctx context.Context, job intJob) error {
			starts.Add(1)
			time.Sleep(time.Duration(job.Value) * time.Second) // Some commit during the outage.
			return commitJob(ctx, job)
		})
	}
	f := fixture{t, t.Context(), cluster.Store(0)}
	f.enqueue(0, 20)
	time.Sleep(time.Second + time.Duration(leader)*600*time.Millisecond)
	cluster.Stop(1)
	cluster.Stop(2)
	time.Sleep(4 * time.Second)
	cluster.Restart(1)
	cluster.Restart(2)
	time.Sleep(20 * time.Second)
	f.awaitDrained()
	require.ElementsMatch(t, numbers(0, 20), f.bodies("out"))
	require.EqualValues(t, 20, starts.Load())
}
