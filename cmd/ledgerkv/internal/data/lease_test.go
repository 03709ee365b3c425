package data

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
)

// TestRenewalsGoOn: an outage does not end the renewals of a lease, which may outlive it.
func TestRenewalsGoOn(t *testing.T) {
	t.Parallel()
	gone := &client.InvalidError{Err: client.ErrLeaseNotFound}
	for _, test := range []struct {
		outcomes []error
		warnings int
		want     error
	}{
		{[]error{nil, client.ErrUnavailable, client.ErrUnavailable, nil, client.ErrUnavailable, gone}, 2, gone},
		{[]error{client.ErrUnavailable}, 0, client.ErrUnavailable},
	} {
		synctest.Test(t, func(t *testing.T) {
			var warnings bytes.Buffer
			renewals := 0
			err := keepRenewing(t.Context(), func() (time.Duration, error) {
				renewals++
				return time.Minute, test.outcomes[renewals-1]
			}, &warnings)
			require.ErrorIs(t, err, test.want)
			require.Len(t, test.outcomes, renewals)
			require.Equal(t, test.warnings, strings.Count(warnings.String(), "trying again"))
		})
	}
}

func TestACommandIsKilledIfTheLockIsLostAfterAnInterrupt(t *testing.T) {
	t.Parallel()
	held, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	lost, result := make(chan struct{}), make(chan error, 1)
	printed, out := io.Pipe()
	script := `trap "echo terminated; sleep 4; echo survived" TERM; echo begun; while :; do sleep 0.05; done`
	go func() {
		defer out.Close()
		call := &cli.Call{Args: []string{"job", "sh", "-c", script}, Streams: cli.Streams{Out: out, Err: io.Discard}}
		result <- runLocked(held, call, 1, lost)
	}()
	var line string
	for _, next := range []func(){interrupt, func() { close(lost) }} {
		_, err := fmt.Fscanln(printed, &line)
		require.NoError(t, err)
		next()
	}
	require.Equal(t, "terminated", line)
	rest, err := io.ReadAll(printed)
	require.NoError(t, err)
	require.Empty(t, string(rest))
	require.ErrorContains(t, <-result, "sh was ended")
}
