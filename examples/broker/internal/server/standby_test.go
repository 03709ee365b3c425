package server

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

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
			if crashed { // Only a clean stop leaves these.
				dir := c.configs[1].Dir
				files, err := filepath.Glob(filepath.Join(dir, "groups", "*", "APPLIED"))
				require.NoError(t, err)
				for _, file := range append(files, filepath.Join(dir, "index")) {
					require.NoError(t, os.RemoveAll(file))
				}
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
