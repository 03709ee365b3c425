package integration_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
)

func TestARestoredGroupLimitsADowngradeToTheReleaseThatKnowsIt(t *testing.T) {
	withCluster(t, 3, nil, func(c *cluster) {
		c.create("acme", 1)
		c.awaitBackup()
		require.Equal(t, "0.6", c.Host(0).Node().Downgrade().To)

		_, err := c.Host(0).RestoreGroup(c.ctx, kv.GroupRestore{Name: "copy", From: "acme", Resume: true})
		require.NoError(t, err)
		downgrade := c.Host(0).Node().Downgrade()
		require.Equal(t, "0.11", downgrade.To)
		require.Contains(t, downgrade.Reason, "restored")

		_, err = c.Host(0).RestoreGroup(c.ctx, kv.GroupRestore{Name: "paused", From: "acme"})
		require.NoError(t, err)
		downgrade = c.Host(0).Node().Downgrade()
		require.NotEqual(t, "0.11", downgrade.To)
		require.Contains(t, downgrade.Reason, "paused copy")
	})
}
