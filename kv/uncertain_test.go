package kv

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Grant repeats an uncertain attempt. If the next one is refused, the first may still have worked.
func TestGrantRemembersAnUncertainAttempt(t *testing.T) {
	t.Parallel()
	s, err := Open(Options{Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	defer s.Close()
	outcomes := []error{ErrUncertain, ErrBusy, ErrBusy}
	s.replica = &fakeReplica{current: s.replica.Current(), onPropose: func() error {
		next := outcomes[0]
		outcomes = outcomes[1:]
		return next
	}}
	_, err = s.Grant(t.Context(), time.Second)
	require.ErrorIs(t, err, ErrUncertain)
	require.ErrorIs(t, err, ErrBusy)
	require.NotContains(t, err.Error(), "nothing was done")

	_, err = s.Grant(t.Context(), time.Second)
	require.Equal(t, ErrBusy, err)
}

// ErrUncertain wraps its reason, which must not make the write look safe to repeat.
func TestAnUncertainWriteIsNotRepeatedForItsReason(t *testing.T) {
	err := fmt.Errorf("%w: %w", ErrUncertain, &NotLeaderError{})
	require.False(t, isLeaderUnknown(err))
	require.False(t, isNotConnected(err))
}
