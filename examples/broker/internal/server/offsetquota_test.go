package server

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

// requireNoNewOffset tries each request with which a consumer can add a key for a group.
func (o *one) requireNoNewOffset(group string) {
	o.Helper()
	const why = "consumer offsets"
	o.refused(remoting.NoPermission, why, remoting.QueryConsumerOffset, "", ofOrders(group)...)
	o.refused(remoting.NoPermission, why, remoting.UpdateConsumerOffset, "", ofOrders(group, "commitOffset", 1)...)
	o.refused(remoting.NoPermission, why, remoting.PullMessage, "",
		ofOrders(group, "commitOffset", 1, "sysFlag", pullCommits)...)
	o.refused(remoting.NoPermission, why, cloneGroupOffset, "", "srcGroup", "billing", "destGroup", group)
	require.NoError(o, o.broker.master.Load().progress.save(o.Context()))
	require.Empty(o, append(o.keysUnder(offsetKeys+group+"/"), o.keysUnder(startKeys+group+"/")...))
}

// assumeOffsets makes the master believe that it has counted n offsets.
func (o *one) assumeOffsets(n int64) {
	q := o.broker.master.Load().offsetQuota
	q.deciding <- struct{}{}
	q.lower = n
	q.upper.Store(n)
	<-q.deciding
}

func TestOffsetLimits(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	o.fillOrders(3)
	for _, group := range []string{"billing", "starting", "audit", "late"} {
		o.must(updateGroup, fmt.Sprintf(`{"groupName":%q}`, group))
	}
	o.commitOrders("billing", 1)
	require.Empty(t, o.offsetInOrders("starting"))

	o.assumeOffsets(maxStoredOffsets - 1)
	o.requireNoNewOffset("invented")
	o.commitOrders("audit", 1)
	q := o.broker.master.Load().offsetQuota
	require.EqualValues(t, maxStoredOffsets, q.upper.Load())

	o.assumeOffsets(maxStoredOffsets)
	o.requireNoNewOffset("late")
	o.refused(remoting.NoPermission, "consumer offsets", resetOffset, "",
		"group", "late", "topic", "orders", "timestamp", 1)
	require.Equal(t, "0 3", o.pullOrders("billing", 2))
	require.Equal(t, "0 2", o.pullOrders("starting", 0))
	o.must(resetOffset, "", "group", "billing", "topic", "orders", "timestamp", 1)

	o.must(deleteTopic, "", "topic", "orders")
	o.must(remoting.QueryConsumerOffset, "", "consumerGroup", "late", "topic", "%RETRY%late")
	require.EqualValues(t, 1, q.upper.Load())
}
