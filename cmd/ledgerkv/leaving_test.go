package main

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAServerThatAbandonsAGroupExitsWithAFailure(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	o.startCluster(4, "--voters", "3")
	o.good("group", "create", "acme", "--nodes", "n1,n2,n3")
	o.good("put", "--group", "acme", "k", "v")
	old := []*proc{o.running[1], o.running[2], o.running[3]}
	for _, p := range old {
		p.signal(t, syscall.SIGTERM)
	}
	failures := 0
	for _, p := range old {
		if status := p.end(t); status != 0 {
			require.Equal(t, 1, status)
			require.Regexp(t, `the groups \[\\?"acme\\?"\] have no majority`, p.errs.String())
			failures++
		}
	}
	require.Positive(t, failures, "n4 alone is no majority")
}
