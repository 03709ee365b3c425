package main

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEmailsAreRetriedInOrderOrGivenUp(t *testing.T) {
	var out bytes.Buffer
	require.NoError(t, run(t.Context(), t.TempDir(), &out))
	require.Equal(t, "sent to busy@example.com in attempt 2\nsent to ann@example.com in attempt 1\n"+
		"gave up: permanent failure: no such address\n", out.String())
}
