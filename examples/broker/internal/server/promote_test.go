package server

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/datadir"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
	"github.com/ledgerkv/ledgerkv/node"
)

// stopInStep stops a master and its slave, once the slave has all that the master has written.
func (c *cluster) stopInStep(master, slave int) {
	m := c.brokers[master]
	s := c.brokers[slave]
	require.Eventually(c.t, func() bool {
		return s.hasJoined() && s.messages.Committed() >= m.messages.Committed() &&
			s.store.Group().Committed() >= m.store.Group().Committed()
	}, patience, 5*time.Millisecond)
	c.stop(0, 2)
}

// promote promotes a stopped slave, and starts it.
func (c *cluster) promote(i int) *Broker {
	require.NoError(c.t, datadir.Promote(c.t.Context(), c.configs[i], logger()))
	c.start(i, i+1)
	return c.brokers[c.master()]
}

// startAsSlave starts a stopped broker as a slave with an empty directory.
func (c *cluster) startAsSlave(i int, id int64) {
	require.NoError(c.t, os.RemoveAll(c.configs[i].Root))
	c.configs[i].Role = config.Slave
	c.configs[i].ID = id
	c.start(i, i+1)
}

func TestAPromotionKeepsTheDirectoryAndTheMessagesTimes(t *testing.T) {
	t.Parallel()
	c, o := withSlave(t, "ASYNC_MASTER")
	o.must(remoting.SendMessage, "old", "topic", "orders", "properties", property(message.DelayLevel, "18"))
	o.must(deleteTopic, "", "topic", "orders")
	o.sendKeyed("orders", "new")
	waiting := topics.Queue{Topic: delayTopic, ID: 17}
	before, err := o.broker.index.At(waiting, 0)
	require.NoError(t, err)
	c.stopInStep(0, 1)
	marker := filepath.Join(c.configs[1].Dir, "lost+found")
	require.NoError(t, os.Mkdir(marker, 0o700))

	b := c.promote(1)
	require.DirExists(t, marker, "a mount point can't be renamed")
	after, err := b.index.At(waiting, 0)
	require.NoError(t, err)
	require.Equal(t, before, after)
	require.True(t, b.settings.outlived("orders", after.Time), "the delayed message was deleted with its topic")
}

func TestARetryAfterAPromotionNeverFindsAnotherMessage(t *testing.T) {
	t.Parallel()
	c, o := withSlave(t, "ASYNC_MASTER")
	copied := o.sendKeyed("orders", "copied")
	c.stopInStep(0, 1)
	o.broker = c.promote(1)
	fresh := o.sendKeyed("orders", "fresh")
	lost := message.LogPosition(fresh.Position) // as the old master would have numbered a message there
	o.refused(remoting.SystemError, "was lost", remoting.ViewMessageByID, "", "offset", lost)
	conn, err := o.client.Connect(t.Context(), o.broker.address)
	require.NoError(t, err)
	back := &remoting.Command{Code: remoting.ConsumerSendMessageBack}
	require.NoError(t, conn.Tell(back.Set("group", "g").Set("offset", lost).Set("delayLevel", -1)))
	for i, m := range []message.Message{copied, fresh} {
		o.must(remoting.ConsumerSendMessageBack, "", "group", "g", "offset", m.Position, "delayLevel", -1)
		require.Equal(t, m.Body, o.storedAt("%DLQ%g", promotionOffsets+int64(i)).Body)
	}
}

func TestEachPromotionIsCountedOnce(t *testing.T) {
	t.Parallel()
	c, o := withSlave(t, "ASYNC_MASTER")
	c.stopInStep(0, 1)
	o.broker = c.promote(1)
	first := o.sendKeyed("orders", "first")
	c.stop(1, 2)
	c.configs[1].Role = config.Master
	c.configs[1].ID = 0
	c.start(1, 2)
	o.broker = c.brokers[c.master()]
	require.EqualValues(t, int64(promotionOffsets+1), o.sendKeyed("orders", "restarted").Offset)

	c.startAsSlave(0, 1)
	c.stopInStep(1, 0)
	o.broker = c.promote(0)
	require.EqualValues(t, int64(2*promotionOffsets), o.sendKeyed("orders", "second").Offset)
	o.must(remoting.ViewMessageByID, "", "offset", first.Position)
}

func TestTheWrongOrAnIncompleteDirectoryIsNotPromoted(t *testing.T) {
	t.Parallel()
	c, _ := withSlave(t, "ASYNC_MASTER")
	c.stopInStep(0, 1)
	wrong := c.configs[1]
	wrong.Dir = c.configs[0].Dir
	require.ErrorContains(t, datadir.Promote(t.Context(), wrong, logger()), "does not belong to slave 1")
	require.NoError(t, os.RemoveAll(c.configs[1].Dir+"/groups/0000000000000002"))
	require.ErrorIs(t, datadir.Promote(t.Context(), c.configs[1], logger()), node.ErrDamageNotAccepted)
}

func TestTheLagOmitsTheJumpOfAPromotion(t *testing.T) {
	t.Parallel()
	c, o := withSlave(t, "ASYNC_MASTER")
	o.fillOrders(3)
	c.stopInStep(0, 1)
	o.broker = c.promote(1)
	o.sendKeyed("orders", "after")
	o.commitOrders("billing", 1)
	stats := o.must(getConsumeStats, "", "consumerGroup", "billing")
	require.Contains(t, string(stats.Body), `"brokerOffset":4,"consumerOffset":1,"pullOffset":1`)
	require.Contains(t, string(o.must(getBrokerConsumeStats, "").Body), `"totalDiff":3,`)
}
