package server

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/kv"
)

func TestGroupsOfOlderBrokersKeepConsumingUnderAnyName(t *testing.T) {
	t.Parallel()
	groups := []string{"billing.eu", "billing.eu/west", "bill:ing@é 1", strings.Repeat("g", 300)}
	for release, mark := range map[string]kv.Op{
		"c73c0b5": kv.Delete([]byte(adoptedKey)),
		"5f15072": kv.Put([]byte(adoptedKey), nil),
	} {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			o := startOne(t)
			o.fillOrders(5)
			old := []kv.Op{mark, kv.Put([]byte("offsets/plain/orders/0"), []byte("3"))}
			for _, group := range groups {
				for _, topic := range []string{"orders", retryPrefix + group} {
					old = append(old, kv.Put(fmt.Appendf(nil, "offsets/%s/%s/0", group, topic), []byte("3")))
				}
			}
			_, err := o.broker.store.Txn(t.Context(), kv.Do(old...))
			require.NoError(t, err)
			require.NoError(t, o.broker.master.Load().loadGroups(t.Context()))
			want := groups
			if release == "c73c0b5" { // in the other store, the group was deleted
				want = append([]string{"plain"}, groups...)
			}
			require.ElementsMatch(t, want, o.broker.routedGroups())

			for _, group := range groups {
				o.must(remoting.Heartbeat, fmt.Sprintf(`{"clientID":"c","consumerDataSet":[{"groupName":%q}]}`, group))
				members := o.must(remoting.GetConsumerListByGroup, "", "consumerGroup", group)
				require.Contains(t, string(members.Body), `"c"`)
				locked := o.must(remoting.LockBatch,
					fmt.Sprintf(`{"consumerGroup":%q,"clientId":"c","mqSet":[{"topic":"orders"}]}`, group))
				require.Contains(t, string(locked.Body), "orders")
				require.Equal(t, "3", o.offsetInOrders(group))
				require.Equal(t, "0 5", o.pullOrders(group, 3))
				o.commitOrders(group, 5)
			}
			o.must(deleteGroup, "", "groupName", "billing.eu", "cleanOffset", true)
			require.Empty(t, o.offsetInOrders("billing.eu"))
			require.Equal(t, "5", o.offsetInOrders("billing.eu/west"))
			o.must(deleteTopic, "", "topic", "orders")
			require.Empty(t, o.keysUnder("offsets/billing.eu/west/orders/"))
		})
	}
}

func TestAGroupWithADotHasRetriesAndDeadLetters(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	o.must(remoting.SendMessage, "again", "topic", "%RETRY%a.b")
	position := o.storedAt("%RETRY%a.b", 0).Position
	o.must(remoting.ConsumerSendMessageBack, "", "group", "a.b", "offset", position, "delayLevel", -1)
	for _, topic := range []string{"%RETRY%a.b", "%DLQ%a.b"} {
		require.Equal(t, []string{"again"}, pullAll(t, o.client, o.broker.address, topic, 1))
	}
}

func TestAConsumerIsToldThatItsGroupIsRefused(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	o.fillOrders(1)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	err := o.client.Consume(ctx, "a/b", "orders", func(message.Message) { cancel() })
	require.ErrorContains(t, err, "no name for a group")
}
