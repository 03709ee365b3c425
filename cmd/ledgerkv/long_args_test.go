package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNoErrorRepeatsALongArgument(t *testing.T) {
	t.Parallel()
	s := oneNode(t)
	for size, commands := range map[int][]string{
		4000: {"get LONG", "del LONG", "stream read LONG"},
		100_000: {
			"get LONG", "put LONG v", "member remove LONG", "user remove LONG", "user add u=LONG", "token revoke LONG",
			"quota remove LONG", "lease revoke LONG", "get k --group LONG",
		},
	} {
		for _, command := range commands {
			r := s.run(strings.Fields(strings.ReplaceAll(command, "LONG", strings.Repeat("k", size)))...)
			require.NotZero(t, r.status, command)
			require.Less(t, len(r.err), 1500, "%s: %.300s", command, r.err)
		}
	}
}
