package serve

import (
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
		"v2 parent":    {map[string]string{self: "0::/a/b\n", v2 + "a/b/memory.max": "max\n", v2 + "a/memory.max": "7"}, 7},
		"v1 container": {map[string]string{self: "2:cpu:/x\n1:memory:/x\n", v1 + "memory.limit_in_bytes": "9\n"}, 9},
		"v1 unlimited": {map[string]string{self: "1:memory:/\n", v1 + "memory.limit_in_bytes": "9223372036854771712"}, 0},
	} {
		root := fstest.MapFS{}
		for file, text := range test.files {
			root[file] = &fstest.MapFile{Data: []byte(text)}
		}
		require.Equal(t, test.want, cgroupMemory(root), name)
	}
}
