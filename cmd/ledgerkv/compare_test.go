package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCompareFindsTheReplicasOfAClusterEqual(t *testing.T) {
	t.Parallel()
	base := freeBase(t)
	startDev(t, t.TempDir(), base, "--engine", "btree")
	s := newSession(t, base, 3)
	s.good("put", "a", "1", "--ttl", "1m")
	require.Contains(t, s.good("compare"), "no differences between 3 replicas")
	compared := decode[struct{ Nodes []string }](t, s.good("compare", "-o", "json"))
	require.ElementsMatch(t, []string{"n1", "n2", "n3"}, compared.Nodes)
}
