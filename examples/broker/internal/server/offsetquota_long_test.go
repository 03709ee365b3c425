//go:build long

package server

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/kv"
)

func TestAStoreOverTheOffsetLimitServesItsGroups(t *testing.T) {
	t.Parallel()
	c := startCluster(t, fmt.Sprintf("brokerName=a\nhaListenPort=%d", freePorts(t, 1)))
	o := &one{t, c.brokers[c.master()], c.client()}
	o.fillOrders(3)
	o.must(updateGroup, `{"groupName":"billing"}`)
	o.commitOrders("billing", 1)
	var puts []kv.Op
	for i := range maxAutoOffsets {
		puts = append(puts,
			kv.Put(fmt.Appendf(nil, "%sold/t%d/0", []string{offsetKeys, startKeys}[i%2], i), []byte("0")))
	}
	for some := range slices.Chunk(puts, savedAtOnce) {
		_, err := o.broker.store.Txn(t.Context(), kv.Do(some...))
		require.NoError(t, err)
	}
	c.stop(0, 1)
	c.start(0, 1)
	o.broker = c.brokers[c.master()]

	o.requireNoNewOffset("invented")
	o.commitOrders("billing", 2)
	require.Equal(t, "2", o.offsetInOrders("billing"))
	o.must(remoting.QueryConsumerOffset, "", "consumerGroup", "billing", "topic", "%RETRY%billing")

	o.must(deleteGroup, "", "groupName", "old", "cleanOffset", true)
	o.commitOrders("invented", 1)
	require.False(t, o.broker.master.Load().offsetQuota.crowded())
}
