package fault

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWithoutLastResortKeepsTheRestOfAMessage(t *testing.T) {
	for message, want := range map[string]string{
		"a: waits; if that was lost while it formed the cluster, empty it; b: refused": "a: waits; b: refused",
		"no leader; if the majority is lost for good, recover it\nsecond line":         "no leader\nsecond line",
		"start it; if its disk was lost, rejoin; if it is gone for good, replace it":   "start it",
		"wait; if it lasts, look for lost packets":                                     "wait; if it lasts, look for lost packets",
	} {
		require.Equal(t, want, WithoutLastResort(message))
	}
}
