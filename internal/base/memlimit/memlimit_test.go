package memlimit

import (
	"math"
	"runtime/debug"
	"slices"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func TestTheCgroupsMemoryLimitIsFound(t *testing.T) {
	const self, v2, v1 = "proc/self/cgroup", "sys/fs/cgroup/", "sys/fs/cgroup/memory/"
	for name, test := range map[string]struct {
		files map[string]string
		want  int64
	}{
		"no cgroups":   {},
		"v2 container": {map[string]string{self: "0::/\n", v2 + "memory.max": "1024\n"}, 1024},
		"v2 parent": {map[string]string{self: "0::/a/b\n", v2 + "a/b/memory.max": "max\n",
			v2 + "a/memory.max": "7"}, 7},
		"v2 high": {map[string]string{self: "0::/a/b\n", v2 + "a/b/memory.max": "9\n",
			v2 + "a/b/memory.high": "max\n", v2 + "a/memory.high": "7\n"}, 7},
		"v2 high above max": {map[string]string{self: "0::/\n", v2 + "memory.max": "7\n",
			v2 + "memory.high": "9\n"}, 7},
		"v2 high of 0": {map[string]string{self: "0::/\n", v2 + "memory.max": "7\n",
			v2 + "memory.high": "0\n"}, 7},
		"v1 container": {map[string]string{self: "2:cpu:/x\n1:memory:/x\n", v1 + "memory.limit_in_bytes": "9\n"}, 9},
		"v1 parent": {map[string]string{self: "1:memory:/a/b\n", v1 + "a/b/memory.limit_in_bytes": "9\n",
			v1 + "a/memory.limit_in_bytes": "8\n"}, 8},
		"v1 hidden parent": {map[string]string{self: "1:memory:/task/x\n",
			v1 + "memory.limit_in_bytes": "9223372036854771712\n",
			v1 + "memory.stat":           "rss 1\nhierarchical_memory_limit 6\nhierarchical_memsw_limit 12\n"}, 6},
		"v1 shared mount": {map[string]string{self: "1:cpu,memory:/\n",
			v2 + "cpu,memory/memory.limit_in_bytes": "5\n"}, 5},
		"v1 unlimited": {map[string]string{self: "1:memory:/\n",
			v1 + "memory.limit_in_bytes": "9223372036854771712"}, 0},
	} {
		root := fstest.MapFS{}
		for file, text := range test.files {
			root[file] = &fstest.MapFile{Data: []byte(text)}
		}
		require.Equal(t, test.want, cgroupMemory(root), name)
	}
}

func TestTheHeapLeavesRoomForGarbageUnlessTheCollectorKnowsTheLimit(t *testing.T) {
	for name, test := range map[string]struct {
		limits      Limits
		total, heap int64
	}{
		"none":                {Limits{GCPercent: 100}, 0, 0},
		"cgroup":              {Limits{Process: 25600, GCPercent: 100}, 25600, 11200},
		"cgroup and GOGC":     {Limits{Process: 25600, GCPercent: 50}, 25600, 14900},
		"GOMEMLIMIT":          {Limits{Go: 19200, GCPercent: 100}, 25600, 19200},
		"both":                {Limits{Process: 25600, Go: 19200, GCPercent: -1}, 25600, 19200},
		"both equal":          {Limits{Process: 25600, Go: 25600, GCPercent: 100}, 25600, 22400},
		"GOMEMLIMIT too high": {Limits{Process: 25600, Go: 51200, GCPercent: 100}, 25600, 11200},
	} {
		require.Equal(t, test.total, test.limits.Total(), name)
		require.Equal(t, test.heap, test.limits.Heap(), name)
	}
	require.Zero(t, Find(-1))
	require.EqualValues(t, 1<<30, Find(1<<30).Process)
}

func TestPebblesBlocksAndMemTablesAreOutsideTheHeapWithCgo(t *testing.T) {
	build, ok := debug.ReadBuildInfo()
	require.True(t, ok)
	claim, use := Amount{Heap: 72, Outside: 64}, Amount{Heap: 4, Outside: 1}
	if slices.Contains(build.Settings, debug.BuildSetting{Key: "CGO_ENABLED", Value: "1"}) {
		claim, use = Amount{Heap: 29, Outside: 107}, Amount{Heap: 2, Outside: 3}
	}
	require.Equal(t, claim, OfPebble(80, 8))
	require.Equal(t, use, OfPebbleData(1))
}

func TestTheCachesGrowToAnEighthOfTheLimit(t *testing.T) {
	for _, limit := range []int64{256 << 20, 2 << 30, 64 << 30} {
		require.Equal(t, min(limit/8, math.MaxInt/4), DefaultCache(limit)+CacheGrowth(limit))
	}
}

func TestWithCgoPebbleFitsBesideAFullHeap(t *testing.T) {
	limits := Limits{Go: 96 << 20}
	outside, free := int64(0), limits.Total()
	for range 2 {
		part := limits.ForPebble(free)
		claim := OfPebble(DefaultCache(part), DefaultMemTable(part, 0))
		outside += claim.Outside
		free -= claim.Heap + claim.Outside
	}
	require.Less(t, outside, (limits.Total()-limits.Go)*3/4)
	require.EqualValues(t, 1<<30, Limits{Process: 1 << 30}.ForPebble(1<<30))
}
