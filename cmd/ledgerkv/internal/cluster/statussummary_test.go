package cluster

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestOnlyATerminalGetsASummaryOfManyGroups(t *testing.T) {
	t.Parallel()
	var groups []model.GroupStatus
	for i := range 21 {
		groups = append(groups, model.GroupStatus{Name: fmt.Sprint("tenant", i), Ready: i != 1, DiskFull: i == 2})
	}
	show := func(count int) (terminal, pipe string) {
		nodes := []NodeJSON{
			{Reachable: true, NodeStatus: model.NodeStatus{ID: "n1", Groups: groups[:count]}},
			{NodeStatus: model.NodeStatus{ID: "n2"}},
		}
		problems := []model.Problem{{Groups: []string{"tenant3"}}}
		var a, b strings.Builder
		require.NoError(t, printNodes(&output.Terminal{File: &a}, nodes, problems))
		require.NoError(t, printNodes(&b, nodes, problems))
		return a.String(), b.String()
	}
	terminal, pipe := show(20)
	require.Equal(t, pipe, terminal)

	terminal, pipe = show(21)
	row := regexp.MustCompile(`tenant\d+ `)
	require.Len(t, row.FindAllString(pipe, -1), 21)
	require.Equal(t, []string{"tenant1 ", "tenant2 ", "tenant3 "}, row.FindAllString(terminal, -1))
	require.Regexp(t, `\nn1 .* running +21 +20\nn2 .* unreachable .*\n18 of 21 groups`, terminal)
}
