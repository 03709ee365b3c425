package server_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func TestACopyFromAClientOfRelease011IsRefusedWithTheUpgradeStep(t *testing.T) {
	t.Parallel()
	c := kvtest.New(t, 1).Client()
	args := &rpc.RestoreGroupArgs{Name: "copy", From: "kv"}
	err := c.Internal().Call(t.Context(), "", "", rpc.VerbRestoreGroup, args, &rpc.Empty{})
	require.ErrorContains(t, err, "rebuild the program with release 0.12 or later")
}
