package identity

import (
	"encoding/hex"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/cluster/codec"
	"github.com/ledgerkv/ledgerkv/raft"
)

func TestAnIDDependsOnDirectoriesAndTimeline(t *testing.T) {
	founder := func(directory byte) raft.Configuration {
		return raft.Configuration{Members: []raft.Member{{ID: "n1", Directory: [16]byte{directory}}}}
	}
	id := Of(founder(1), 0)
	require.Equal(t, "35c4b1faf1169e92c7833934a07846c0", id.String())
	require.NotEqual(t, id, Of(founder(2), 0))
	require.NotEqual(t, id, Of(founder(1), 1))
}

func TestMalformedIDsAreRefused(t *testing.T) {
	for _, s := range []string{"ab", strings.Repeat("0", 32), strings.Repeat("x", 32), strings.Repeat("1", 34)} {
		_, err := Parse(s)
		require.Error(t, err, s)
	}
}

func TestALineageRemembersItsOldestAndLatestAncestors(t *testing.T) {
	var l Lineage
	for i := range byte(MaxAncestors + 2) {
		l = l.Successor(ID{i + 1}, false)
	}
	require.Len(t, l.Ancestors, MaxAncestors)
	require.True(t, l.Matches(ID{3}))
	require.False(t, l.Matches(ID{2}))
	require.True(t, l.Matches(ID{1}), "the settings may still name the first cluster")
	parsed, err := ParseLineage(l.Strings())
	require.NoError(t, err)
	require.Equal(t, l, parsed)
}

func TestRelations(t *testing.T) {
	parent := Lineage{ID: ID{1}}
	child, trial := parent.Successor(ID{2}, false), parent.Successor(ID{3}, true)
	require.Equal(t, Successor, parent.RelationOf(child, 0, 5))
	require.Equal(t, Predecessor, child.RelationOf(parent, 5, 0))
	require.Equal(t, Unrelated, parent.RelationOf(trial, 0, 5))
	require.Equal(t, Unrelated, parent.RelationOf(Lineage{ID: ID{4}}, 0, 5))
	require.Equal(t, Successor, Lineage{}.RelationOf(child, 0, 5))
	require.Equal(t, Unrelated, Lineage{}.RelationOf(trial, 0, 5))
}

func TestGoldenGreeting(t *testing.T) {
	g := Greeting{Lineage: Lineage{ID: ID{1}, Rehearsal: true}, Founders: ID{2}, Expects: ID{3}, Invites: true}
	want := ID{1}.String() + "0001" + ID{2}.String() + ID{3}.String() + "02"
	require.Equal(t, want, hex.EncodeToString(codec.Encode(g.Code)))
}
