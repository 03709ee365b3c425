package main

import (
	"context"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
)

func TestMain(m *testing.M) {
	serveIfReplica()
	os.Exit(m.Run())
}

func shortRun(t *testing.T) settings {
	return settings{Engine: kv.BTree, Duration: time.Second, Rate: 40, Dir: t.TempDir(), MemoryLimit: 256 << 20}
}

func TestAShortRunEndsWithTheExpectedData(t *testing.T) {
	var out strings.Builder
	require.NoError(t, run(t.Context(), shortRun(t), &out))
	require.Contains(t, out.String(), "every replica has the expected data")
}

func TestARunFailsAboveTheMemoryLimit(t *testing.T) {
	s := shortRun(t)
	s.MemoryLimit = 1 << 20
	require.ErrorContains(t, run(t.Context(), s, io.Discard), "of anonymous memory, expected at most 1 MiB")
}

func TestAnInterruptedRunPrintsItsSummary(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var out strings.Builder
	require.ErrorIs(t, run(ctx, shortRun(t), &out), errInterrupted)
	require.Contains(t, out.String(), "peak memory")
}

func TestOnlyCostsThatKeepGrowingFail(t *testing.T) {
	for fault, change := range map[string]func(u *usage, i uint64){
		"":                            func(*usage, uint64) {},
		"memory of n2 has grown":      func(u *usage, i uint64) { u.memory += i << 19 },
		"live heap of n2 has grown":   func(u *usage, i uint64) { u.Heap += i << 18 },
		"disk of n2 has grown":        func(u *usage, i uint64) { u.disk += i << 20 },
		"CPU per operation has grown": func(u *usage, i uint64) { u.cpu += time.Duration(i*i) * 3 * time.Millisecond },
		"n2 has 0 snapshots":          func(u *usage, _ uint64) { u.SnapshotBytes = 1 },
		"and 0 trims":                 func(u *usage, _ uint64) { u.FirstIndex = 1 },
	} {
		// An hour in which memory fills up for 15 minutes, and the disk is a sawtooth with a period of 11.
		const period = 66
		var samples []sample
		for i := range uint64(samplesPerRun) {
			u := usage{
				status: status{Operations: int64(i), Heap: 40 << 20, SnapshotBytes: i / period, FirstIndex: i / period},
				memory: min(i, 90) << 20, disk: (50 + i%period) << 20, cpu: time.Duration(i) * 200 * time.Millisecond,
			}
			s := sample{at: time.Duration(i) * 10 * time.Second, of: [replicas]usage{u, u, u}}
			change(&s.of[1], i)
			samples = append(samples, s)
		}
		err := summarize(io.Discard, samples, [replicas]uint64{})
		if fault == "" {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, fault)
		}
	}
}
