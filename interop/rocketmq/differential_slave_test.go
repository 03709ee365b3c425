package clients

import (
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/interop/rocketmq/internal/wire"
)

// TestDifferentialSlave compares the two slaves while their masters are down.
func TestDifferentialSlave(t *testing.T) {
	// RocketMQ's replication is off in these tests, so its slave starts on the master's own files.
	store := t.TempDir()
	paths := []string{"storePathRootDir=" + store, "storePathCommitLog=" + store + "/commitlog"}
	require.True(t, t.Run("fill RocketMQ", func(t *testing.T) {
		c, master := startRocketMQ(t, paths...)
		newProbe(t, c.names, master).fill("copied", "A", "A", "A")
	}))
	// Unlike ours, it refuses pulls without slaveReadEnable.
	c, slave := startRocketMQ(t, append(paths, "brokerRole=SLAVE", "brokerId=1", "slaveReadEnable=true")...)
	theirs := newProbe(t, c.names, slave)

	c = startCluster(t, "broker-a.conf", "broker-a-s.conf")
	newProbe(t, c.names, c.master().address).fill("copied", "A", "A", "A")
	ours := newProbe(t, c.names, c.brokers[1].address)
	ours.awaitEnd("copied", 3)
	ours.until(offsetRequest("joined", "copied"), func(r wire.Command) bool { return r.Code == 0 })
	c.master().stop(syscall.SIGKILL)

	for _, p := range []*probe{theirs, ours} {
		p.awaitEnd("copied", 3)
		p.setUp(heartbeatRequest("client", "late", "copied", "TAG", "*"))
		read := offsetRequest("late", "copied")
		require.Equal(t, "0", p.check("offset of a new group", read).Fields["offset"])
		p.check("without a default", read.With("setZeroIfNotFound", "false"))
		records, err := wire.Records(p.setUp(pullRequest("copied", 0).With("consumerGroup", "late")).Body)
		require.NoError(t, err)
		require.Len(t, records, 3)
		p.check("commit", commitRequest("late", "copied", 2))
		require.Equal(t, "2", p.check("offset of a restarted consumer", read).Fields["offset"])
	}
	known := readKnownDifferences(t)
	for _, d := range compareProbes("slave", theirs, ours) {
		if !known.explain(d) {
			t.Errorf("not in %s: %s%s", differencesFile, strings.Join(d.columns[:], " | "), d.remarks)
		}
	}
}
