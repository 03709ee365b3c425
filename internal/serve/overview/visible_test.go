package overview

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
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
			{Severity: SeverityProblem, Groups: []string{"theirs", "mine"}, Text: text, Next: text},
			{Severity: SeverityProblem, Groups: []string{"mine"}, Text: "mine is broken"},
		},
	}
	c.limitTo(func(group string) bool { return group == "mine" })
	page := pageOf(t, c)
	require.NotContains(t, page, "theirs")
	require.Contains(t, page, "mine is broken")
	require.Contains(t, page, "3 problems")
	require.Contains(t, page, "1 of 1")
}
