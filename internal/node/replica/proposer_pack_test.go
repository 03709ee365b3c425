package replica

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/raft"
)

// widestPacker packs any command, with all the overhead that a packer may add.
type widestPacker struct{ packer }

func (widestPacker) MayPack([]byte) bool { return true }

func (widestPacker) AppendPack(dst []byte, commands [][]byte) []byte {
	return slices.Concat(dst, make([]byte, packOverhead), slices.Concat(commands...))
}

func TestPacksEndAtTheirLimits(t *testing.T) {
	// With small segments, the largest entry is smaller than maxPack.
	for _, segmentSize := range []uint64{1 << 16, 1 << 20} {
		opts := nodetest.Log()
		opts.SegmentSize = segmentSize
		r := newHandNode(t, 1, opts).r
		limit := min(maxPack, (&Group{r}).MaxBody())
		room := limit - packOverhead
		large, rest := slices.Repeat([]int{maxPacked}, room/maxPacked), room%maxPacked
		for name, c := range map[string]struct{ commands, entries []int }{
			"the largest command":  {[]int{1, maxPacked, 1}, []int{packOverhead + maxPacked + 2}},
			"a larger command":     {[]int{1, maxPacked + 1, 1, 1}, []int{1, maxPacked + 1, packOverhead + 2}},
			"a full pack":          {slices.Concat(large, []int{rest}), []int{limit}},
			"one byte more":        {slices.Concat(large, []int{rest + 1}), []int{limit - rest, rest + 1}},
			"two full packs and 1": {slices.Concat(large, []int{rest}, large, []int{rest, 1}), []int{limit, limit, 1}},
		} {
			var pool request.Pool
			var batch []*request.Pending
			for _, size := range c.commands {
				batch = append(batch, pool.Get(raft.KindData, make([]byte, size), 0))
			}
			pr := proposer{r: r}
			pr.addEntries(batch, widestPacker{}, new(packBuffers))
			var sizes []int
			for _, e := range pr.entries {
				sizes = append(sizes, len(e.Body))
			}
			require.Equal(t, c.entries, sizes, "%s, in segments of %d bytes", name, segmentSize)
		}
	}
}
