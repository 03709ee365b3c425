//go:build long

package stream_test

import (
	"os"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
)

// KVTEST_SEED sets the first of the seeds.
func TestWorkUnderRandomFaults(t *testing.T) {
	first := tier.Seed()
	if text := os.Getenv("KVTEST_SEED"); text != "" {
		var err error
		first, err = strconv.ParseUint(text, 10, 64)
		require.NoError(t, err)
	}
	workWithSeeds(t, first, 100)
}

func TestWorkPassesAMillionMessagesBehindASlowKey(t *testing.T) { passSlowKey(t, 1_000_000) }
