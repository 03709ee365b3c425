package server

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/caller"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/datadir"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

// pullAll returns the bodies that a broker has in the queues of a topic, once there are n. An index
// may briefly lag behind the log.
func pullAll(t *testing.T, c *caller.Client, address, topic string, n int) (all []string) {
	t.Helper()
	require.Eventually(t, func() bool {
		all = pullOnce(t, c, address, topic)
		return len(all) >= n
	}, patience, 5*time.Millisecond, "expected %d messages", n)
	return all
}

func pullOnce(t *testing.T, c *caller.Client, address, topic string) (all []string) {
	for queue := range caller.DefaultQueues {
		request := (&remoting.Command{Code: remoting.PullMessage}).
			Set("consumerGroup", "g").Set("topic", topic).Set("queueId", queue).Set("maxMsgNums", 1000)
		answer, err := c.Ask(t.Context(), address, request)
		if err != nil {
			continue // nothing there
		}
		for b := answer.Body; len(b) > 0; {
			m, size, err := message.Decode(b)
			if !assert.NoError(t, err) {
				return all
			}
			all, b = append(all, string(m.Body)), b[size:]
		}
	}
	return all
}

// TestAMasterWithASlave: the slave has all messages. When the master is gone consumers go on with
// it, producers are refused, and it can be promoted.
func TestAMasterWithASlave(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	port := freePorts(t, 2)
	c := startCluster(t,
		fmt.Sprintf("brokerName=a\nbrokerRole=SYNC_MASTER\nhaListenPort=%d", port),
		fmt.Sprintf("brokerName=a\nbrokerRole=SLAVE\nbrokerId=1\nhaListenPort=%d", port+1))
	small := c.client()
	slave := c.brokers[1]
	require.Eventually(t, func() bool { return slave.messages.Committed() > 0 }, patience, 5*time.Millisecond)
	var want []string
	for i := range 20 {
		_, err := small.Send(ctx, "orders", fmt.Append(nil, i), "")
		require.NoError(t, err)
		want = append(want, fmt.Sprint(i))
	}
	c.stop(0, 1)
	require.ElementsMatch(t, want, pullAll(t, small, slave.address, "orders", len(want)))
	c.stop(1, 2)
	c.start(1, 2) // it loads its topics without a master
	slave = c.brokers[1]
	require.Eventually(t, func() bool { return slave.settings.entry("orders").exists }, patience, 5*time.Millisecond)
	_, err := small.Ask(ctx, slave.address, (&remoting.Command{Code: remoting.SendMessage}).Set("topic", "orders"))
	require.ErrorContains(t, err, "not the master")

	require.ErrorContains(t, datadir.Promote(ctx, c.configs[1], logger()), "in use", "it runs")
	c.stop(1, 2)
	require.NoError(t, datadir.Promote(ctx, c.configs[1], logger()))
	c.start(1, 2)
	c.master()
	_, err = small.Send(ctx, "orders", []byte("20"), "")
	require.NoError(t, err)
	require.ElementsMatch(t, append(want, "20"), pullAll(t, small, c.brokers[1].address, "orders", len(want)+1))
	require.ErrorContains(t, datadir.Promote(ctx, c.configs[1], logger()), "is a master already")
}

func TestAnOldSlaveDoesNotStopAPromotedMasterAtTheOldAddress(t *testing.T) {
	t.Parallel()
	port := freePorts(t, 3)
	c := startCluster(t, fmt.Sprintf("brokerName=a\nhaListenPort=%d", port),
		fmt.Sprintf("brokerName=a\nbrokerRole=SLAVE\nbrokerId=1\nhaListenPort=%d", port+1),
		fmt.Sprintf("brokerName=a\nbrokerRole=SLAVE\nbrokerId=2\nhaListenPort=%d", port+2))
	joined := func() bool { return c.brokers[1].hasJoined() && c.brokers[2].hasJoined() }
	require.Eventually(t, joined, patience, 5*time.Millisecond)
	c.stop(0, 2)
	require.NoError(t, datadir.Promote(t.Context(), c.configs[1], logger()))
	c.configs[1].HAPort = port
	log, err := os.Create(t.TempDir() + "/log")
	require.NoError(t, err)
	defer log.Close()
	master, err := openBroker(c.configs[1], slog.New(slog.NewTextHandler(log, nil)))
	require.NoError(t, err)
	c.brokers[1] = master
	called := func() bool {
		text, _ := os.ReadFile(log.Name())
		return strings.Contains(string(text), "refused slave-2")
	}
	require.Eventually(t, called, patience, 5*time.Millisecond)

	c.stop(2, 3)
	require.NoError(t, master.messages.Role().Err)
	require.NoError(t, os.RemoveAll(c.configs[2].Root))
	c.start(2, 3)
	require.Eventually(t, c.brokers[2].hasJoined, patience, 5*time.Millisecond)
}

// TestSeveralMasters: producers spread their messages over them.
func TestSeveralMasters(t *testing.T) {
	t.Parallel()
	port := freePorts(t, 2)
	c := startCluster(t, fmt.Sprintf("brokerName=a\nhaListenPort=%d", port), fmt.Sprintf("brokerName=b\nhaListenPort=%d", port+1))
	small := c.client()
	for _, b := range c.brokers {
		b.waitMaster(t)
		_, err := small.Ask(t.Context(), b.address,
			(&remoting.Command{Code: remoting.CreateTopic}).Set("topic", "orders").Set("writeQueueNums", 4))
		require.NoError(t, err)
	}
	require.Eventually(t, func() bool {
		route, err := small.Route(t.Context(), "orders")
		return err == nil && len(route.Queues) == 2
	}, patience, 5*time.Millisecond)
	for i := range 40 {
		_, err := small.Send(t.Context(), "orders", fmt.Append(nil, i), "")
		require.NoError(t, err)
	}
	require.Eventually(t, func() bool {
		a, b := pullOnce(t, small, c.brokers[0].address, "orders"), pullOnce(t, small, c.brokers[1].address, "orders")
		return len(a)+len(b) == 40 && len(a) > 0 && len(b) > 0
	}, patience, 5*time.Millisecond)
}
