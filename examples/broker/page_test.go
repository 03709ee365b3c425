package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/kv/server/overview"
)

// TestPage: the page of a broker has its topics, and how far consumers are.
func TestPage(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	ports := freePorts(t, 2)
	c := startCluster(t, fmt.Sprintf("brokerClusterName=c\nbrokerName=a\nhaListenPort=%d\ndefaultTopicQueueNums=1", ports))
	c.stop(0, 1)
	page := fmt.Sprintf("127.0.0.1:%d", ports+1)
	b, err := openWithPage(c.configs[0], page, logger())
	require.NoError(t, err)
	c.brokers[0] = b
	b.waitMaster(t)

	await := func(table int, row string) {
		t.Helper()
		var found overview.Cluster
		require.Eventually(t, func() bool {
			answer, err := http.Get("http://" + page + "/cluster")
			require.NoError(t, err)
			defer answer.Body.Close()
			found = overview.Cluster{}
			require.NoError(t, json.NewDecoder(answer.Body).Decode(&found))
			return len(found.Tables) == 3 && len(found.Tables[table].Rows) == 1 && fmt.Sprint(found.Tables[table].Rows[0]) == row
		}, patience, 20*time.Millisecond, "expected %s", row)
		require.Equal(t, "c/a", found.Cluster)
		require.Equal(t, "master", found.Groups[1].Leader)
	}
	small := c.client()
	send := func() {
		for range 3 {
			_, err := small.send(ctx, "orders", []byte("hello"), "")
			require.NoError(t, err)
		}
	}
	send()
	await(0, "[orders 1 3]")
	consuming, stop := context.WithCancel(ctx)
	var consumer sync.WaitGroup
	consumer.Go(func() { _ = c.client().consume(consuming, "billing", "orders", func(message.Message) {}) })
	await(1, "[billing orders 0 0]")
	stop()
	consumer.Wait()
	send()
	await(1, "[billing orders 0 3]")
	await(2, "[orders 0 6 0 6]")
}
