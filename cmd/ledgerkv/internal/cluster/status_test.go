package cluster

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// TestStatusNamesTheCause: a replica that takes no writes need not lack space.
func TestStatusNamesTheCause(t *testing.T) {
	t.Parallel()
	for warning, want := range map[string]string{
		"takes no writes for now: no more files": "n1, group log: takes no writes for now: no more files\n",
		"":                                       "n1, group log: the disk is full; writes resume when space is free\n", // an old node
	} {
		var out strings.Builder
		group := model.GroupStatus{Name: "log", DiskFull: true, Warning: warning}
		require.NoError(t, printNodes(&out, []NodeJSON{
			{Reachable: true, NodeStatus: model.NodeStatus{ID: "n1", Groups: []model.GroupStatus{group}}},
		}))
		_, problems, _ := strings.Cut(strings.TrimPrefix(out.String(), "NODE"), "\nn1, ")
		require.Equal(t, want, "n1, "+problems)
	}
}
