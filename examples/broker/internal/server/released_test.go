package server

import (
	"archive/zip"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

// TestDataOfTheReleasedBrokerOpens starts three brokers on files that a released commit wrote. The
// topic orders has "order 1" to "order 30", of which the group billing has consumed 20.
func TestDataOfTheReleasedBrokerOpens(t *testing.T) {
	t.Parallel()
	t.Run("c73c0b5", func(t *testing.T) {
		t.Parallel()
		checkReleasedOrders(t, startReleased(t, "c73c0b5"))
	})
	t.Run("5f15072", func(t *testing.T) {
		t.Parallel()
		c := startReleased(t, "5f15072")
		checkReleasedOrders(t, c)
		o := &one{t, c.brokers[c.master()], c.client()}
		require.Contains(t, string(o.must(getGroup, "", "group", "tuned").Body), `"retryMaxTimes":7`)
		require.Equal(t, 6, o.broker.current().TopicQueues, "set with updateBrokerConfig")
		// The topic was deleted and created again. Its timer message was still waiting.
		require.ElementsMatch(t, []string{"after the deletion", "timer message"},
			pullAll(t, o.client, o.broker.address, "again", 2))
	})
}

func startReleased(t *testing.T, commit string) *cluster {
	archive, err := zip.OpenReader("testdata/released-" + commit + ".zip")
	require.NoError(t, err)
	defer archive.Close()
	dir, port := t.TempDir(), freePorts(t, 3)
	require.NoError(t, os.CopyFS(dir, archive))

	c := startCluster(t)
	for i := range 3 {
		parsed, err := config.Parse(fmt.Sprintf(`brokerClusterName=RaftCluster
brokerName=RaftNode00
enableDLegerCommitLog=true
dLegerGroup=RaftNode00
dLegerPeers=n0-127.0.0.1:%d;n1-127.0.0.1:%d;n2-127.0.0.1:%d
dLegerSelfId=n%d
fileReservedTime=876000
cleanFileForciblyEnable=false
listenPort=0
namesrvAddr=%s
storePathRootDir=%s`, port, port+1, port+2, i, c.names.Addr(), filepath.Join(dir, "store", fmt.Sprint("n", i))))
		require.NoError(t, err)
		c.configs, c.brokers = append(c.configs, parsed), append(c.brokers, nil)
	}
	t.Cleanup(func() { c.stop(0, 3) })
	c.start(0, 3)
	return c
}

func checkReleasedOrders(t *testing.T, c *cluster) {
	var orders []string
	for i := 1; i <= 30; i++ {
		orders = append(orders, fmt.Sprint("order ", i))
	}
	c.master()
	for _, b := range c.brokers {
		require.ElementsMatch(t, orders, pullAll(t, c.client(), b.address, "orders", len(orders)))
	}

	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var mu sync.Mutex
	var consumed []string
	require.NoError(t, c.client().Consume(ctx, "billing", "orders", func(m message.Message) {
		mu.Lock()
		defer mu.Unlock()
		if consumed = append(consumed, string(m.Body)); len(consumed) == 10 {
			cancel()
		}
	}))
	require.ElementsMatch(t, orders[20:], consumed)
}

// The directory is that of a slave that release 0.3 has promoted by copying. The topic orders got
// "before" from the lost master, and "after" from the promoted one.
func TestAStoreThatTheReleasedBrokerPromotedOpens(t *testing.T) {
	t.Parallel()
	archive, err := zip.OpenReader("testdata/promoted-5f15072.zip")
	require.NoError(t, err)
	defer archive.Close()
	port := freePorts(t, 2)
	const file = "brokerName=a\nbrokerRole=SLAVE\nbrokerId=%d\nhaListenPort=%d\nfileReservedTime=876000"
	c := startCluster(t, fmt.Sprintf(file, 1, port), fmt.Sprintf(file, 2, port+1))
	c.stop(0, 1)
	require.NoError(t, os.RemoveAll(c.configs[0].Root))
	require.NoError(t, os.CopyFS(c.configs[0].Root, archive))
	c.start(0, 1)
	o := &one{t, c.brokers[c.master()], c.client()}
	upgraded := o.sendKeyed("orders", "upgraded")
	require.EqualValues(t, 1, upgraded.Offset/promotionOffsets)
	require.Equal(t, message.LogPosition(upgraded.Position), upgraded.Position, "an older slave gives it the same ID")

	c.stopInStep(0, 1)
	o.broker = c.promote(1)
	require.ElementsMatch(t, []string{"before", "after", "upgraded"}, pullAll(t, o.client, o.broker.address, "orders", 3))
	const afterID = 0x250 // the end of the ID that 5f15072 returned
	require.Equal(t, []string{"after"}, recordBodies(t, o.must(remoting.ViewMessageByID, "", "offset", afterID).Body))
	require.EqualValues(t, 2, o.sendKeyed("orders", "again").Offset/promotionOffsets)
}
