package main

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEachRunContinuesAfterTheLastPayment(t *testing.T) {
	dir := t.TempDir()
	var out bytes.Buffer
	for range 2 {
		require.NoError(t, run(t.Context(), dir, &out))
	}
	require.Equal(t, "3 payments, total 60\n6 payments, total 120\n", out.String())
}
