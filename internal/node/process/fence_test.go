package process

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
)

func TestAFenceRefusesUntilEverySourceHasLiftedIt(t *testing.T) {
	var p Process
	seeds, archive := errors.New("an older cluster"), errors.New("another owner")
	require.NoError(t, p.Fence.Check())
	p.Fence.Set(FenceArchive, archive)
	p.Fence.Set(FenceSeeds, seeds)
	require.Equal(t, seeds, p.Fenced())
	p.Fence.Set(FenceSeeds, nil)
	require.Equal(t, archive, p.Fenced())
	require.ErrorIs(t, p.Fence.Check(), config.ErrOtherCluster)
	p.Fence.Set(FenceArchive, nil)
	require.NoError(t, p.Fence.Check())
}
