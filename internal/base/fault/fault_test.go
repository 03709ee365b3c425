package fault_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
)

func TestErrorsOfOneKindAreTheSame(t *testing.T) {
	here, there := fault.New(fault.Closed, "a: closed"), fault.New(fault.Closed, "b: closed")
	require.ErrorIs(t, fmt.Errorf("call: %w", here), there)
	require.NotErrorIs(t, here, fault.New(fault.Uncertain, "a: closed"))
	require.NotErrorIs(t, here, errors.New("a: closed"))
}
