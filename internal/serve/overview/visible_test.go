package overview

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rights"
)

func TestNoTextNamesAGroupWithoutARight(t *testing.T) {
	const text = "theirs is broken"
	c := &Cluster{
		Time:   time.Now(),
		Nodes:  []Node{{ID: "n1", State: StateReady, Leads: 2}},
		Groups: []Group{{Name: "theirs", Leader: "n1"}, {Name: "mine", Leader: "n1"}},
		Tables: []Table{{Title: text}},
		Problems: []Problem{
			{Severity: SeverityProblem, Text: text, Next: text},
			{Severity: SeverityProblem, Groups: []string{"theirs"}, Text: text, Next: text},
			{Severity: SeverityProblem, Groups: []string{"theirs", "mine"}, Text: "knows no leader"},
			{Severity: SeverityProblem, Groups: []string{"mine"}, Text: "mine is broken"},
		},
	}
	c.limitTo(rights.SightOf(nil, "mine"))
	page := pageOf(t, c)
	require.NotContains(t, page, "theirs")
	require.Contains(t, page, "mine is broken")
	require.Contains(t, page, "knows no leader")
	require.Contains(t, page, "4 problems")
	require.Contains(t, page, "1 of 1")
}
