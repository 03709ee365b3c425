package server

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

// forgetCleanStop removes the files that only a clean stop leaves.
func (c *cluster) forgetCleanStop(i int) {
	dir := c.configs[i].Dir
	files, err := filepath.Glob(filepath.Join(dir, "groups", "*", "APPLIED"))
	require.NoError(c.t, err)
	for _, file := range append(files, filepath.Join(dir, "index")) {
		require.NoError(c.t, os.RemoveAll(file))
	}
}

func TestASlaveServesAfterARestartWithoutItsMaster(t *testing.T) {
	t.Parallel()
	for name, crashed := range map[string]bool{"stopped": false, "crashed": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, o := withSlave(t, "ASYNC_MASTER")
			offsetIs := func(want string) func() bool {
				return func() bool {
					answer, _ := o.ask(remoting.QueryConsumerOffset, "", ofOrders("old")...)
					return answer.Get("offset") == want
				}
			}
			for range 3 {
				o.must(remoting.SendMessage, "x", "topic", "orders", "queueId", 0)
			}
			o.commitOrders("old", 1)
			o.broker = c.brokers[1]
			require.Eventually(t, offsetIs("1"), patience, 5*time.Millisecond)
			pullAll(t, o.client, o.broker.address, "orders", 3)
			c.stopInStep(0, 1)
			if crashed {
				c.forgetCleanStop(1)
			}

			c.start(1, 2)
			o.broker = c.brokers[1]
			pullAll(t, o.client, o.broker.address, "orders", 3)
			require.Condition(t, offsetIs("1"))
			o.commitOrders("old", 2)
			require.Condition(t, offsetIs("2"))

			c.start(0, 1)
			o.broker = c.brokers[c.master()]
			o.must(remoting.SendMessage, "x", "topic", "later", "queueId", 0)
			pullAll(t, o.client, c.brokers[1].address, "later", 1)
			require.Eventually(t, offsetIs("2"), patience, 5*time.Millisecond)
		})
	}
}

func TestARestartedSlaveServesOnlyWhatItKnowsToBeCommitted(t *testing.T) {
	t.Parallel()
	c, o := withSlave(t, "ASYNC_MASTER")
	offsetOnSlave := func() string {
		slave := one{t, c.brokers[1], o.client}
		answer, _ := slave.ask(remoting.QueryConsumerOffset, "", ofOrders("old")...)
		return answer.Get("offset")
	}
	for range 3 {
		o.must(remoting.SendMessage, "x", "topic", "orders", "queueId", 0)
	}
	o.commitOrders("old", 1)
	require.Eventually(t, func() bool { return offsetOnSlave() == "1" }, patience, 5*time.Millisecond)
	c.stop(1, 2)
	files, err := filepath.Glob(filepath.Join(c.configs[1].Dir, "slave-*"))
	require.NoError(t, err)
	known := map[string][]byte{}
	for _, file := range files {
		known[file], err = os.ReadFile(file)
		require.NoError(t, err)
	}

	c.start(1, 2)
	o.must(remoting.SendMessage, "x", "topic", "later", "queueId", 0)
	o.commitOrders("old", 2)
	require.Eventually(t, func() bool { return offsetOnSlave() == "2" }, patience, 5*time.Millisecond)
	c.stopInStep(0, 1)
	// This leaves a slave that has received those writes, and has crashed before it heard of their commit.
	c.forgetCleanStop(1)
	for file, content := range known {
		require.NoError(t, os.WriteFile(file, content, 0o600))
	}

	c.start(1, 2)
	slave := c.brokers[1]
	pullAll(t, o.client, slave.address, "orders", 3)
	assert.Equal(t, "1", offsetOnSlave())
	answer, _ := (&one{t, slave, o.client}).ask(getTopicConfig, "", "topic", "later")
	assert.Equal(t, remoting.TopicNotExist, answer.Code)

	c.start(0, 1)
	pullAll(t, o.client, slave.address, "later", 1)
	require.Eventually(t, func() bool { return offsetOnSlave() == "2" }, patience, 5*time.Millisecond)
}
