package replica

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

func TestInheritedAgesApplyOnlyToTheSameEntries(t *testing.T) {
	t.Parallel()
	old, g := agedFollower(t)
	old.open(3, g, false)
	encoded := old.r.driver.retention.ages.export()
	for name, test := range map[string]struct {
		ages    []byte
		term    raft.Term
		expired bool
	}{
		"the same entries": {encoded, 1, true},
		"other entries":    {encoded, 2, false},
		"malformed":        {encoded[:len(encoded)-1], 1, false},
	} {
		h := newHandNode(t, 3, g)
		h.r.driver.retention.ages.inherit(test.ages) // before the entries arrive
		m, records := h.appended(test.term, 0, 0, slices.Repeat([]raft.Kind{raft.KindData}, 60)...)
		h.say(m, records...)
		h.settle()
		// A restart checks the samples again, but a trim before it can't be undone.
		h.r.driver.retention.ages.adopt()
		require.Equal(t, test.expired, h.r.driver.retention.limit(diskUse{}) > 1, name)
		h.clock.Now += time.Minute
		h.first()
		h.disk = h.disk.Clone() // a crash
		h.open(3, g, false)
		require.Equal(t, test.expired, h.r.driver.retention.limit(diskUse{}) > 1, name)
	}
}
