package server

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/adminport"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/caller"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/stats"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
)

func startCountingBroker(t *testing.T) (*Broker, *caller.Client) {
	c := startCluster(t, fmt.Sprintf("brokerClusterName=c\nbrokerName=a\nhaListenPort=%d\ndefaultTopicQueueNums=1",
		freePorts(t, 1)))
	c.brokers[0].waitMaster(t)
	return c.brokers[0], c.client()
}

func TestStatisticsCountSendsPullsAndFailures(t *testing.T) {
	t.Parallel()
	b, c := startCountingBroker(t)
	for range 3 {
		mustSend(t, c, "orders", "hello")
	}
	require.NoError(t, b.index.WaitMessage(t.Context(), topics.Queue{Topic: "orders"}, 2))
	pull := func(offset int) (*remoting.Command, error) {
		return c.Ask(t.Context(), b.address, (&remoting.Command{Code: remoting.PullMessage}).Set("topic", "orders").
			Set("consumerGroup", "billing").Set("queueId", 0).Set("queueOffset", offset).Set("maxMsgNums", 2))
	}
	pulled, err := pull(0)
	require.NoError(t, err)
	_, err = pull(3)
	require.Error(t, err)

	info, err := c.RuntimeInfo(t.Context(), b.address)
	require.NoError(t, err)
	size := len(pulled.Body) / 2
	require.Subset(t, info, map[string]string{
		"msgPutTotalTodayNow": "3", "msgGetTotalTodayNow": "2", "putMessageFailedTimes": "0",
		"putMessageSizeTotal": strconv.Itoa(3 * size), "putMessageAverageSize": fmt.Sprint(size, ".0"),
	})
	require.Regexp(t, `^Total : [\d.]+ \w+, Free : [\d.]+ \w+\.$`, info["commitLogDirCapacity"])
	require.Regexp(t, `^(\[[^ ]+\]:\d+ ){13}$`, info["putMessageDistributeTime"])
	summary := b.stats.Summary()
	require.Equal(t, []int64{1, 1, 3}, []int64{summary.Found, summary.Missed, summary.Latency.Count()})

	first, _, err := message.Decode(pulled.Body)
	require.NoError(t, err)
	_, err = c.Ask(t.Context(), b.address, (&remoting.Command{Code: remoting.ConsumerSendMessageBack}).
		Set("group", "billing").Set("offset", first.Position).Set("delayLevel", -1))
	require.NoError(t, err)
	view := func(name, key string) (statsItem, error) {
		request := (&remoting.Command{Code: viewBrokerStats}).Set("statsName", name).Set("statsKey", key)
		answer, err := c.Ask(t.Context(), b.address, request)
		if err != nil {
			return statsItem{}, err
		}
		var windows map[string]statsItem
		require.NoError(t, json.Unmarshal(answer.Body, &windows))
		require.Len(t, windows, 3)
		return windows["statsDay"], nil
	}
	for series, want := range map[[2]string][2]int{ // the sum, and the average of a request
		{"TOPIC_PUT_NUMS", "orders"}: {3, 1}, {"TOPIC_PUT_SIZE", "orders"}: {3 * size, size},
		{"GROUP_GET_NUMS", "orders@billing"}: {2, 2}, {"GROUP_GET_SIZE", "orders@billing"}: {2 * size, 2 * size},
		{"SNDBCK_PUT_NUMS", "orders@billing"}: {1, 1}, {"TOPIC_PUT_NUMS", "%DLQ%billing"}: {1, 1},
		{"BROKER_PUT_NUMS", "c"}: {4, 1}, {"BROKER_GET_NUMS", "c"}: {2, 2},
	} {
		got, err := view(series[0], series[1])
		require.NoError(t, err, series)
		require.Equal(t, want, [2]int{int(got.Sum), int(got.PerCall)}, series)
		require.Positive(t, got.Rate, series)
	}
	for _, series := range [][2]string{
		{"TOPIC_PUT_NUMS", "other"}, {"GROUP_GET_NUMS", "orders"}, {"BROKER_PUT_NUMS", "d"}, {"", ""},
	} {
		_, err := view(series[0], series[1])
		require.ErrorContains(t, err, "answers 1: The stats", series)
	}
}

func TestMetricsKeepTheLargestLagsWithinTheirBound(t *testing.T) {
	t.Parallel()
	b, c := startCountingBroker(t)
	mustSend(t, c, "orders", "hello")
	queue := topics.Queue{Topic: "orders"}
	require.NoError(t, b.index.WaitMessage(t.Context(), queue, 0))
	for i := range maxLabeled + 10 {
		b.master.Load().progress.set(offsetKey(fmt.Sprint("g", i), queue), 1)
	}
	b.master.Load().progress.set(offsetKey("slow", queue), 0)
	b.stats.AddPull("orders", "without-offsets", 1, 1, 0)
	var out adminport.Metrics
	b.metrics(t.Context(), &out)
	require.Equal(t, maxLabeled, strings.Count(out.String(), "broker_group_lag_messages{"))
	require.Subset(t, strings.Split(out.String(), "\n"), []string{
		fmt.Sprint("broker_subscriptions ", maxLabeled+12), `broker_group_lag_messages{group="slow",topic="orders"} 1`,
		`broker_group_delivered_messages_total{group="without-offsets",topic="orders"} 1`,
	})
}

func TestThePageShowsMasterAndSlavesThroughAFailover(t *testing.T) {
	t.Parallel()
	c := three(t)
	await := func(at int, want ...string) {
		t.Helper()
		require.Eventually(t, func() bool {
			rows := fmt.Sprint(c.brokers[at].brokerTable(t.Context()).Rows)
			for _, row := range want {
				if !strings.Contains(rows, row) {
					return false
				}
			}
			return true
		}, patience, 20*time.Millisecond, "expected %q", want)
	}
	old := c.master()
	c.stop(old, old+1)
	c.master()
	c.start(old, old+1)
	other := (old + 1) % 3
	await(other, fmt.Sprintf("[%s slave %d n%d]", c.brokers[old].address, old+1, old), " master 0 n")
	await(old, fmt.Sprintf("[%s slave %d n%d (this broker)]", c.brokers[old].address, old+1, old), " master 0 n")
}

func TestRocketMQsFormats(t *testing.T) {
	t.Parallel()
	require.Equal(t, []string{"0 B", "1023 B", "1.0 KiB", "1.5 GiB"},
		[]string{byteCount(0), byteCount(1023), byteCount(1024), byteCount(3 << 29)})
	var h stats.Histogram
	h[0], h[1], h[4], h[5], h[len(h)-1] = 1, 2, 3, 4, 6
	require.Equal(t, "[<=0ms]:1 [0~10ms]:5 [10~50ms]:4 [50~100ms]:0 [100~200ms]:0 [200~500ms]:0 [500ms~1s]:0 "+
		"[1~2s]:0 [2~3s]:0 [3~4s]:0 [4~5s]:0 [5~10s]:0 [10s~]:6 ", distribution(h))
}

func TestMessageIDsHaveTheAddressThatMovesWithTheMaster(t *testing.T) {
	t.Parallel()
	port := freePorts(t, 4)
	address := fmt.Sprint("127.0.0.1:", port+3)
	c := startCluster(t, fmt.Sprintf("brokerName=a\nhaListenPort=%d\nmasterAddress=%s", port, address))
	b := c.brokers[c.master()]
	require.Eventually(t, func() bool { return b.master.Load().sharedAddress.Load() != nil }, patience, 5*time.Millisecond)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	s, err := c.client().Send(ctx, "orders", []byte("hello"), "")
	require.NoError(t, err)
	require.Equal(t, fmt.Sprintf("7F000001%08X", port+3), s.ID[:16])
}
