package kv_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
)

func TestAttachRefusesAGroupThatIsNotOpen(t *testing.T) {
	_, err := kv.Attach(nil)
	require.ErrorIs(t, err, kv.ErrNoGroup)
}
