package raft_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

func TestAnIDWithADirectoryKeepsItsName(t *testing.T) {
	id := raft.NodeID("n2").WithDirectory([16]byte{0x5f, 0x0c, 0x91, 0xab, 0xff})
	require.Equal(t, raft.NodeID("n2~5f0c91ab"), id)
	require.Equal(t, raft.NodeID("n2"), id.Name())
	require.Equal(t, raft.NodeID("n2~01000000"), id.WithDirectory([16]byte{1}))
	for _, plain := range []raft.NodeID{"", "n2", "n2~2", "~5f0c91ab", "n2-5f0c91ab", "n2~5f0x91ab", "n2~5F0C91AB"} {
		require.Equal(t, plain, plain.Name())
	}
}
