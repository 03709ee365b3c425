package coord_test

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
)

// A refusal of the second attempt does not show that the first one did nothing.
func TestRepeatRemembersAnUncertainAttempt(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		busy := errors.New("busy; nothing was done")
		s, p := f.session()
		p.on("KeepAlive", refuse(errUncertain), refuse(busy), pass)
		err := s.KeepAlive(f.ctx, s.ID())
		require.ErrorIs(t, err, errUncertain)
		require.ErrorIs(t, err, busy)
		require.NotContains(t, err.Error(), "nothing was done")
	})
}
