//go:build long

package stream_test

import (
	"testing"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
)

func TestWorkUnderRandomFaults(t *testing.T) { workWithSeeds(t, tier.Seed(), 100) }

func TestWorkPassesAMillionMessagesBehindASlowKey(t *testing.T) { passSlowKey(t, 1_000_000) }
