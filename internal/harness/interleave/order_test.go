//go:build long

package interleave_test

import (
	"testing"

	"github.com/ledgerkv/ledgerkv/internal/harness/interleave"
)

func TestEveryOrder(t *testing.T) { tryCases(t, interleave.Test) }
