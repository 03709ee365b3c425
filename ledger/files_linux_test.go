//go:build amd64 || arm64

package ledger

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

// A deleted file keeps its disk space for as long as it is mapped.
func TestSegmentsAreUnmappedWithTheirFiles(t *testing.T) {
	for name, release := range map[string]func(*rig){
		"trimmed": func(r *rig) { r.trim(r.l.Last().Index) },
		"closed":  func(r *rig) { require.NoError(r.t, r.l.Close()) },
	} {
		t.Run(name, func(t *testing.T) {
			dir, err := filepath.EvalSymlinks(t.TempDir())
			require.NoError(t, err)
			mappings := func() int {
				all, err := os.ReadFile("/proc/self/maps")
				require.NoError(t, err)
				return strings.Count(string(all), dir)
			}
			r := newRig(t, func(o *Options) {
				o.FS = fs.OS
				o.Dir = filepath.Join(dir, "group")
			})
			r.append(1, int(2*r.l.segmentSize/1000), 1000)
			r.evict()
			for range 1000 { // Only a file that is read often is mapped.
				require.True(t, r.l.Peek(make([]byte, 16), r.l.Base().Position))
			}
			require.Equal(t, 1, mappings())
			release(r)
			require.Zero(t, mappings())
		})
	}
}
